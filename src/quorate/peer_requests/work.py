"""Executes the requests that reach this node through the peer RPC service. An error is returned as a one-sentence
problem.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.host.kept_settings import matches_agreed, update_config_file
from quorate.host.places import PlaceError
from quorate.host.secrets import SecretError, SecretStore
from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import Fit, Fitness, Follow, SeeOut
from quorate.model.readiness import CouldStart
from quorate.model.sentences import say
from quorate.model.settings import SettingsError
from quorate.model.settings.agreed import Agreed
from quorate.model.state.drills import KeepDrills
from quorate.model.state.history import TakeFork
from quorate.model.words import error_message
from quorate.tools import drills
from quorate.tools.changes.fitness import check_fitness
from quorate.tools.changes.leave import remove_leaving_node
from quorate.tools.doctor import gathering
from quorate.tools.failure import CommandFailed
from quorate.tools.history.reader import take_fork
from quorate.tools.masks import MaskError
from quorate.tools.node_files import read_settings
from quorate.tools.pacemaker_commands import execute
from quorate.tools.report import collection


class Worker:
    """Executes the requests of other nodes. Its methods are called in threads. `store` is this node's secret store."""

    def __init__(self, config: Path, store: SecretStore) -> None:
        self._config = config
        self.store = store

    def execute_request(self, work: peer_requests.Work) -> peer_requests.NodeAnswer:
        try:
            data = peer_requests.encode(self._dispatch(work))
        except (SecretError, MaskError, SettingsError, OSError, UnicodeError) as error:
            return peer_requests.refusal_answer(error_message(error))
        except CommandFailed as failure:
            return peer_requests.NodeAnswer(problem=failure.message)
        if len(data) > peer_requests.ANSWER_BYTES_MAX:
            # the answer exceeds the size limit
            return peer_requests.refusal_answer(say("errands.too-much", most=peer_requests.ANSWER_BYTES_MAX // 2**20))
        return peer_requests.NodeAnswer(data=data)

    def _dispatch(self, work: peer_requests.Work) -> object:
        match work:
            case peer_requests.KeepSecrets():
                return self.store.merge(work.secrets)
            case peer_requests.ReadSecret():
                return self.store.get(work.resource, work.parameter)
            case peer_requests.AllSecrets():
                return self.store.all_secrets()
            case peer_requests.Collect():  # collect this node's material for a report
                return collection.collect(str(self._config), work, execute)
            case peer_requests.Examine():
                return gathering.examine_for_peer(self._config)
            case Fit():  # check this node against cluster-wide settings
                return self._check_settings(work.agreed)
            case SeeOut():  # drain and stop this node, and remove it from the settings
                return remove_leaving_node(self._config, work.node, work.force)
            case Follow():  # rewrite quorate.toml to the agreed settings
                return update_config_file(self._config, work.agreed)
            # check whether this node could start the services, for `quorate drill` (a failover rehearsal)
            case CouldStart():
                from .readiness import could_start  # Imported late, because it loads the scheduler.

                return could_start(work, read_settings(self._config), self.store)
            case KeepDrills():  # store the results of failover rehearsals
                drills.store_update(read_settings(self._config).state_dir, work.updates)
                return True
            case TakeFork():  # fetch a saved configuration that diverged from the cluster's
                return take_fork(Path(read_settings(self._config).state_dir), work)

    def _check_settings(self, agreed: Agreed) -> Fitness:
        """Check this node against the agreed (cluster-wide) settings.

        A node writes its settings file shortly after the cluster has agreed. Until then the file is merely out of date,
        not edited by hand, and the result says so with `is_behind`.
        """
        result = check_fitness(self._config, agreed)
        try:
            is_behind = result.file is not None and matches_agreed(read_settings(self._config))
        except (PlaceError, SettingsError):
            is_behind = False
        return msgspec.structs.replace(result, is_behind=is_behind)
