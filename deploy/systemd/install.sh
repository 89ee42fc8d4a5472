#!/bin/sh
# Installs the folder of one node, as kv init writes it, and starts the service. Run it as root:
#   sh install.sh node1
# It is safe to rerun: it never replaces files or restarts nodes. See docs/operations/deploy.md.
set -eu
umask 022

root=${DESTDIR:-}
etc=$root/etc/quorumkv
units=$root/etc/systemd/system
service_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# ProtectHome and PrivateTmp of the unit.
hidden_folders='/home /root /tmp /var/tmp'
drop_in=$units/quorumkv.service.d/backups.conf
required='node.key node.pem ca.pem node.env node.yaml'
generated="$required storage.key"

warn() { printf 'install.sh: %s\n' "$*" >&2; }

fail() {
  warn "$@"
  exit 1
}

# With the user and the PATH of the service, which can't run a Node.js in a home directory.
as_service() (
  cd /
  runuser -u quorumkv -- env -i PATH="$service_path" "$@"
)

check_folder() {
  for file in $required; do
    [ -f "$1/$file" ] || fail "$1 has no $file; pass the folder of one node, such as node1"
  done
  grep -q etc/quorumkv/ "$1/node.yaml" ||
    fail "$1 is set up to run from its own folder; rerun kv init without --local"
  [ ! -e "$etc/node.key" ] || cmp -s "$1/node.key" "$etc/node.key" ||
    fail "$etc has another node's key; pass this machine's node folder"
}

# The id is the same on all machines, because they share the files of the backups.
create_user() {
  id quorumkv > /dev/null 2>&1 ||
    useradd --system --uid "${QUORUMKV_UID:-850}" --user-group --shell /usr/sbin/nologin \
      --home-dir /var/lib/quorumkv quorumkv ||
    fail "can't create the user quorumkv; set QUORUMKV_UID to an id that is free on all machines"
}

# set_access PATH GROUP MODE
set_access() {
  [ -n "$root" ] || chown "root:$2" "$1"
  chmod "$3" "$1"
}

# copy_once FILE DIRECTORY GROUP MODE. What is there may have been edited, renewed or rotated.
copy_once() {
  target=$2/$(basename "$1")
  if [ -e "$target" ] || [ -L "$target" ]; then
    cmp -s "$1" "$target" || warn "kept $target, which differs from $1"
    return
  fi
  # Under another name at first, since the next run would keep half a file.
  (umask 077 && cp "$1" "$target.partial")
  set_access "$target.partial" "$3" "$4"
  mv "$target.partial" "$target"
}

# The settings without comments. Whatever may end a path, such as a quote, becomes a space.
read_settings() {
  sed 's/^#.*//; s/[[:space:]]#.*//' "$1/node.yaml" "$1/node.env" |
    tr "\n\r\t\"',]}" '        ' | sed 's|/ | |g; s|/\{0,1\}$| |'
}

# is_named NAME. Whether the settings have exactly this path, so that ca.pem doesn't stand for ca.
is_named() {
  case $named in *"etc/quorumkv/$1 "*) return 0 ;; esac
  return 1
}

is_generated() {
  for file in $generated; do [ "$1" != "$file" ] || return 0; done
  return 1
}

has_named_children() {
  case $named in *"etc/quorumkv/$1/"*) return 0 ;; esac
  return 1
}

# copy_folder FOLDER PREFIX IS_NAMED. The folder may hold an administrator's secrets, which the
# service must not get. The subshell keeps the variables of each level apart.
copy_folder() (
  for path in "$1"/* "$1"/.[!.]*; do
    [ -e "$path" ] || continue
    name=$2${path##*/}
    is_wanted=$3
    if is_named "$name" || is_generated "$name"; then is_wanted=true; fi
    if [ -f "$path" ] && $is_wanted; then
      copy_once "$path" "$(dirname "$etc/$name")" quorumkv 640
    elif [ -d "$path" ] && { $is_wanted || has_named_children "$name"; }; then
      if [ ! -d "$etc/$name" ]; then
        mkdir "$etc/$name"
        set_access "$etc/$name" quorumkv 750
      fi
      copy_folder "$path" "$name/" $is_wanted
    else
      warn "skipped $path, because neither node.yaml nor node.env refers to it"
    fi
  done
)

copy_files() {
  mkdir -p "$etc" "$units"
  [ -e "$etc/node.key" ] || set_access "$etc" quorumkv 750
  named=$(read_settings "$1")
  copy_folder "$1" '' false
  copy_once "$(dirname "$0")/quorumkv.service" "$units" root 644
}

# systemd opens each path of ReadWritePaths at every start, and would wait for a file server that is
# down. So for a mount at /mnt/quorumkv/backups, this prints /mnt/quorumkv. It never prints /.
choose_writable_path() {
  mount_point=$(as_service df -P "$1" | sed -n '2s|^.*[%-]  *\(/.*\)|\1|p')
  case $mount_point in
    /*/*) dirname "$mount_point" && return ;;
    /) warn "$1 is on this machine's own disk; mount storage that all nodes share there" ;;
    *) warn "the node can't start while $mount_point hangs; mount it below /mnt/quorumkv instead" ;;
  esac
  printf '%s\n' "$1"
}

allow_backups() {
  case $1/ in
    *[\"\'\\%\$]*) fail "backups.to must not contain a quote, \\, % or \$; change it in $etc/node.yaml" ;;
  esac
  for hidden in $hidden_folders; do
    case $1/ in
      "$hidden"/*) fail "the unit hides $hidden from the node; change backups.to in $etc/node.yaml" ;;
    esac
  done
  # Not as root, who could create it on the local disk while the file system is not mounted.
  as_service sh -c 'mkdir -p -m 700 "$0" && test -w "$0"' "$1" ||
    fail "the user quorumkv can't write to $1; mount it, grant access, and run this again"
  writable=$(choose_writable_path "$1")
  mkdir -p "$(dirname "$drop_in")"
  printf '%s\n' '[Unit]' After=remote-fs.target '' '[Service]' "ReadWritePaths=\"-$writable\"" \
    > "$drop_in"
}

case $#:${1:-} in
  1:[!-]*) ;;
  *) fail 'pass the folder of one node: sh install.sh node1' ;;
esac
[ -n "$root" ] || [ "$(id -u)" -eq 0 ] || fail 'run this as root'
check_folder "$1"
if [ -n "$root" ]; then
  copy_files "$1"
  exit
fi

for program in systemctl useradd runuser; do
  command -v $program > /dev/null || fail "$program is not on the PATH; use sudo or su --login"
done
create_user
as_service kv-server --version > /dev/null ||
  fail "the user quorumkv can't run kv-server; install Node.js and quorumkv for all users"
copy_files "$1"
settings=$(as_service kv-server --config "$etc/node.yaml" --env-file "$etc/node.env" --check) ||
  fail "correct the files in $etc, and run this again"
backups=$(printf '%s\n' "$settings" |
  sed -n "/^backups:/,/^[a-z]/s|^  to: \([\"']\{0,1\}\)\(/.*\)\1\$|\2|p")
[ -z "$backups" ] || [ -s "$drop_in" ] || allow_backups "$backups"
systemctl daemon-reload
systemctl enable --now quorumkv
