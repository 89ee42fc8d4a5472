/**
 * The release of etcd whose API this is, not a version of this product. Clients act on it: from
 * 3.5.13 on, Kubernetes relies on progress responses for consistent lists from its cache, and
 * kubeadm 1.34 refuses any below 3.5.24. `RangeStream` is of 3.7, but clients find it by trying.
 */
export const ETCD_VERSION = '3.6.14';

/** etcd's clusters and data directories have a version without a patch level. */
export const ETCD_MINOR_VERSION = '3.6';
export const ETCD_CLUSTER_VERSION = `${ETCD_MINOR_VERSION}.0`;
