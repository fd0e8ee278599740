"""Tables of what a real control plane answered to many cases. `--rewrite-golden` records them anew."""

from support.paths import DATA

FOLDER = DATA / "recordings" / "creation"


def recorded_table(name):
    lines = (FOLDER / f"{name}.txt").read_text().splitlines()
    return dict(line.split(" => ") for line in lines)


def assert_as_recorded(request, name, real_answers):
    if request.config.getoption("--rewrite-golden"):
        lines = (f"{case} => {answer}\n" for case, answer in real_answers.items())
        (FOLDER / f"{name}.txt").write_text("".join(lines))
    assert real_answers == recorded_table(name)
