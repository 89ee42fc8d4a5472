import { GuardedService, fixedRights } from '../../../server/access/guarded-service.js';
import type { Principal } from '../../../server/access/principal.js';
import { type Refusal, RightsCheck } from '../../../server/access/rights-check.js';
import type { Service } from '../../../server/service/service.js';

/** The service of a client whose rights never change. */
export function restrictTo(service: Service, principal: Principal, refusal: Refusal) {
  return new GuardedService(service, fixedRights(new RightsCheck(service, principal, refusal)));
}
