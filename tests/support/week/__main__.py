"""Judge simulated weeks: PYTHONPATH=tests python -m support.week --seeds 0-20"""

import argparse
import gc
import sys
from collections import defaultdict
from pathlib import Path
from shutil import copytree
from tempfile import TemporaryDirectory

from support.week.run import ALL_COMMANDS, judge_week


def seed_range(text):
    first, _, last = text.partition("-")
    if not (seeds := range(int(first), int(last or first) + 1)):
        raise argparse.ArgumentTypeError(f"{text}: the first seed must not exceed the last")
    return seeds


def main():
    parser = argparse.ArgumentParser(prog="support.week", description=__doc__)
    parser.add_argument("--seeds", type=seed_range, default="0-3", help="a seed, or a range with both ends")
    parser.add_argument(
        "--only", choices=ALL_COMMANDS, action="append", help="judge only this; can be repeated"
    )
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the stores, as DIR/SEED/MOMENT.db")
    parser.add_argument("--all-jobs", action="store_true", help="also ask costly questions about each job")
    parser.add_argument("--operations", action="store_true", help="play weeks of operations")
    options = parser.parse_args()
    gc.freeze()
    gc.set_threshold(50_000)  # as the server does
    seeds_by_kind = defaultdict(list)
    for seed in options.seeds:
        with TemporaryDirectory() as folder:
            for each in judge_week(
                seed,
                Path(folder),
                options.only or ALL_COMMANDS,
                all_jobs=options.all_jobs,
                of_operations=options.operations,
            ):
                print(each, flush=True)
                seeds_by_kind[f"{each.command}, {each.fact.partition(' (')[0]}"].append(seed)
            if options.keep:
                copytree(folder, options.keep / str(seed), dirs_exist_ok=True)
    print(f"{sum(map(len, seeds_by_kind.values()))} disagreements in {len(options.seeds)} weeks")
    for kind, seeds in sorted(seeds_by_kind.items()):
        print(f"{len(seeds):6}  {kind}: seeds {sorted(set(seeds))[:8]}")
    return 1 if seeds_by_kind else 0


if __name__ == "__main__":
    sys.exit(main())
