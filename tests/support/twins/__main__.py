"""Judge twin clusters: PYTHONPATH=tests python -m support.twins --seeds 0-499"""

import argparse
import gc
import sys
from collections import Counter, defaultdict
from pathlib import Path
from shutil import copyfile
from tempfile import TemporaryDirectory

from support.twins.judge import disagreements, harms_of
from support.twins.rounds import draw_round
from support.twins.samples import kind_of
from support.week.__main__ import seed_range


def main():
    parser = argparse.ArgumentParser(prog="support.twins", description=__doc__)
    parser.add_argument("--seeds", type=seed_range, nargs="+", required=True, help="seeds, or ranges as 0-9")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep each failed record, as DIR/SEED.db")
    options = parser.parse_args()
    gc.freeze()
    gc.set_threshold(50_000)  # as the server does
    seeds = [seed for each in options.seeds for seed in each]
    harms_by_kind = defaultdict(list)
    failed = []
    for seed in seeds:
        with TemporaryDirectory() as folder:
            drawn = draw_round(seed)
            record = Path(folder, "record.db")
            harms_by_kind[kind_of(drawn.change.manifest)].append(harms_of(drawn, drawn.change))
            if faults := disagreements(drawn, record):
                failed.append(seed)
                print(f"seed {seed}, {drawn.played.job}: {drawn}", *faults, sep="\n  ", flush=True)
                if options.keep:
                    options.keep.mkdir(parents=True, exist_ok=True)
                    copyfile(record, options.keep / f"{seed}.db")
    _print_harmful_shares(harms_by_kind)
    print(f"{len(failed)} of {len(seeds)} rounds failed:", *failed)
    return 1 if failed else 0


def _print_harmful_shares(harms_by_kind):
    of_all = [harms for rounds in harms_by_kind.values() for harms in rounds]
    for kind, rounds in (*sorted(harms_by_kind.items()), ("all kinds", of_all)):
        counts = Counter(harm for harms in rounds for harm in sorted(harms))
        print(f"{sum(map(bool, rounds)):4} of {len(rounds):3} harmful  {kind}  {dict(counts)}")


if __name__ == "__main__":
    sys.exit(main())
