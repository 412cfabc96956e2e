"""The goals that scripts/bench reports at its end."""
from typing import NamedTuple


class Goal(NamedTuple):
    figure: str
    bound: float
    is_minimum: bool = False

    def row(self, case: str, seen: list[float]) -> list[str]:
        """`seen` has the figure of this build, and then that of the build which --beside names."""
        is_reached = round(seen[0], 2) >= self.bound if self.is_minimum else round(seen[0], 2) <= self.bound
        return [f"{self.figure}: {case}", f"at {'least' if self.is_minimum else 'most'} {self.bound:g}",
                "yes" if is_reached else "no", *(f"{figure:.2f}" for figure in seen)]


AFTER_LOAD = Goal("Write p99 after a bulk load, against idle", 1.5)
DURING_SNAPSHOT = Goal("Write p90 on a device with a write cache, against idle", 2)
SLOW_SCRIPT = Goal("Time of a slow script, against one node", 1.2)
EVERYSEC = Goal("Throughput with everysec, against Redis", 1.0, is_minimum=True)
MEMORY_ONLY_LONE_SET = Goal("CPU time of SET with raft-log no, against Redis", 1.2)
MEMORY_ONLY_SET = MEMORY_ONLY_LONE_SET._replace(bound=1.0)
MEMORY_ONLY_PIPELINED_SET = MEMORY_ONLY_LONE_SET._replace(bound=0.8)
MEMORY_ONLY_START = Goal("Start-up time with raft-log no, against Redis", 1.5)
MEMORY_ONLY_MEMORY = Goal("Memory with raft-log no, against Redis", 1.0)
LEADER_CPU = Goal("CPU time of the leader of 2 + 1, against a Redis primary", 0.9)
DISK_SPACE = Goal("Peak disk space of a node, MB", 300)
BACKUP = Goal("Time of a backup, against redis-cli --rdb", 1)
RESTORE = Goal("Time of a restore, against an import at start-up", 2)
RESTORE_SHARDS = Goal("Time of a restore into two shards, against one group", 2)
VSIM = Goal("CPU time of VSIM, against Redis", 0.8)
VADD = Goal("CPU time of VADD with its linking, against Redis", 1.0)
VECTOR_SET_MEMORY = Goal("Memory of a vector set, against Redis", 1.1)
THROUGHPUT = Goal("Throughput, against the other build", 1.0, is_minimum=True)
