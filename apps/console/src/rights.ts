/** Who is signed in, so that pages offer only what the node would allow. The node still decides. */

import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { createRights, type Rights, UNRESTRICTED } from './access/create-rights.js';

export const RightsContext = createContext(createRights(UNRESTRICTED));

export const useRights = (): Rights => useContext(RightsContext);

/** Qualifies "No keys" and the like, since a node lists only what the user can read. */
export const useReadableClause = (): string => (useRights().readsAll ? '' : ' that you can read');
