"""Compares the answers of each command with the truth of a week.

Each check yields facts: what is compared, the truth, and the answer. Times must be right to the second,
unless the job has a `lag`.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from ganger.api.pages.formatting import shorten_gpu_amounts
from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.interpreting.gpus.cards import to_card_count
from support.stopped_jobs.cluster import timestamp
from support.week.answers import NoAnswer, read_duration, read_number_of_runs, time_of
from support.week.cluster import MAX_LAG_S
from support.week.truth import NEVER, Span, total_length

HOUR = 3600
ROUNDING_S = 0.5
HINDSIGHT_S = 5
"""A job that ends so soon after it has lost its Pods ends with them."""
ENDINGS = ("succeeded", "failed", "deleted")
PREEMPTIONS = ("preemptedByScheduler", "preemptedByQueue")
CAUSES_OF_HIDDEN_STOPS = {"evicted", "containerFailed", "restartedByOperator"}
"""An eviction in a gap can leave only its consequences."""


class Disagreement(NamedTuple):
    week: str
    moment: str
    job: str
    command: str
    fact: str
    truth: object
    answer: object

    def __str__(self):
        place = f"{self.week}, {self.moment}, {self.job}"
        return f"{place}: {self.command}, {self.fact}: truth {_show(self.truth)}, answer {_show(self.answer)}"


@dataclass
class Between:
    low: float
    high: float


def near(value, tolerance):
    return Between(value - tolerance - ROUNDING_S, value + tolerance + ROUNDING_S)


def _agrees(truth, answer):
    if isinstance(truth, Between):
        return answer is not None and truth.low <= answer <= truth.high
    return truth == answer


def _show(value):
    if isinstance(value, Between):
        if value.high <= value.low + 2 * ROUNDING_S:
            return _show((value.low + value.high) / 2)
        return f"{_show(value.low)} to {_show(value.high)}"
    if not isinstance(value, int | float) or isinstance(value, bool):
        return str(value)
    if value == NEVER:
        return "never"
    return timestamp(value) if value > 1e9 else f"{value:.1f}".removesuffix(".0")


class Judge:
    """Judges the answers at one moment. `since` begins a report's window, and `cut` dates a prune.

    `choose` returns the jobs about which a command is asked. `usage` has followed the week for the metrics.
    """

    def __init__(self, truth, answers, *, since, cut=None, usage=None, choose=lambda _command, jobs: jobs):
        self.truth = truth
        self.answers = answers
        self.window = Span(since, truth.now)
        self.cut = cut
        self.usage = usage
        self._choose = choose
        self.jobs = [each for each in truth.jobs if cut is None or each.created > cut]
        self.jobs_across_cut = [each for each in truth.jobs if each.created <= (cut or 0) < each.ended]

    def disagreements(self, week, commands):
        found = []
        for command in commands:
            for job, fact, truth, answer in self._facts_of(command):
                if not _agrees(truth, answer):
                    name = f"{job.subject} of {timestamp(job.created)}" if job else "all jobs"
                    found.append(
                        Disagreement(week, timestamp(self.truth.now), name, command, fact, truth, answer)
                    )
        return found

    def _facts_of(self, command):
        if command in CLUSTER_CHECKS:
            try:
                yield from CLUSTER_CHECKS[command](self)
            except NoAnswer as error:
                yield None, "error", None, error
            return
        for job in self._choose(command, [each for each in self.truth.newest_jobs() if each in self.jobs]):
            try:
                yield from ((job, *fact) for fact in JOB_CHECKS[command](self, job))
            except NoAnswer as error:
                yield job, "error", None, error


def check_why(judge, job, **moment):
    if job.deleted < NEVER:
        return
    answer = judge.answers.about(job, "why", deadline=0, **moment)
    is_growing = job.is_running and not job.has_enough("running", judge.truth.now)
    if not is_growing:
        yield "started", job.is_running or job.has_succeeded, answer["started"]
    yield from _check_stops(job, answer.get("stops", []))
    if summary := answer.get("stopSummary"):
        yield "count of stops", _count_range(job.stops), summary["count"]
        gaps = [each for each in judge.truth.lost_gaps if each.until > job.created]
        if not gaps or gaps[0].since < job.ended:
            yield "at least", bool(gaps), summary["atLeast"]


def check_past_why(judge, job):
    return check_why(judge, job, at=timestamp(judge.truth.now))


def _count_range(stops):
    return Between(sum(not each.is_hidden for each in stops), len(stops))


def _check_stops(job, told):
    for hidden in (each for each in job.stops if each.is_hidden):
        told = [each for each in told if abs(time_of(each["time"]) - hidden.at) > job.lag]
    stops = [each for each in job.stops if not each.is_hidden]
    yield "causes of stops", [each.cause for each in stops], [each["cause"] for each in told]
    if len(stops) != len(told):
        return
    starts = {each.until: each.since for each in job.runs()}
    previous = 0
    for stop, answer in zip(stops, told, strict=True):
        yield f"time of stop ({stop.cause})", near(stop.at, job.lag), time_of(answer["time"])
        yield "preemptor", stop.preemptor, answer["preemptor"]
        if starts.get(stop.at, 0) > previous and not job.has_hidden_stop:
            yield "seconds run before stop", near(stop.at - starts[stop.at], job.lag), answer["ranSeconds"]
        previous = stop.at


def check_story(judge, job):
    story = judge.answers.about(job, "history", view="story", limit=1)
    yield from _check_stops(job, story["stops"])
    summary = story["summary"] or ""
    yield "never started", job.started == NEVER and job.ended < NEVER, "never started" in summary
    if job.has_hidden_stop:
        return
    yield "runs", len(job.runs()), read_number_of_runs(summary)
    yield from _check_life(judge, job, story["life"])
    for fact, pattern, spans in (
        ("seconds waited", "waited", job.spans_of("waiting")),
        ("seconds run", r"(?:ran|has run|times,|twice,) for", job.runs()),
    ):
        seconds, left_out = read_duration(pattern, summary)
        truth = near(total_length(spans, judge.truth.now), job.lag * len(spans))
        yield fact, Between(truth.low - left_out, truth.high), seconds


def _check_life(judge, job, life):
    yield "has ended", job.ended < NEVER, life["state"] in ENDINGS
    yield "has succeeded", job.has_succeeded, life["state"] == "succeeded"
    is_unknown = any("unknown" in each for each in life["notes"])
    if job in judge.jobs:
        yield "past is unknown", False, is_unknown
    for field, activity in (
        ("waitedSeconds", "waiting"),
        ("ranSeconds", "running"),
        ("teardownSeconds", "teardown"),
    ):
        spans = job.spans_of(activity)
        truth = near(total_length(spans, judge.truth.now), job.lag * max(len(spans), 1))
        slack = HINDSIGHT_S if activity == "teardown" else 0
        yield field, Between(0 if is_unknown else truth.low - slack, truth.high), life[field]


def check_lives_across_cut(judge):
    """The totals of a job that is older than a prune are true, or lower bounds that say so."""
    for job in judge.jobs_across_cut:
        if job in judge.truth.newest_jobs() and not job.has_hidden_stop:
            life = judge.answers.about(job, "history", view="story", limit=1)["life"]
            yield from ((job, *fact) for fact in _check_life(judge, job, life))


def check_periods(judge):
    """The list has each job once, with its true periods and its end. After a prune, from the cut on."""
    listed = defaultdict(list)
    for item in judge.answers.periods():
        kind, _, key = item["job"].partition("/")
        listed[f"{kind.partition('.')[0]}/{key}", item["uid"]].append(item)
    for job in judge.jobs_across_cut + judge.jobs:
        own = next((key for key in listed if key[0] == job.subject), None)  # the oldest with that name
        yield job, "is listed", True, own is not None
        if own is not None:
            yield from ((job, *fact) for fact in _check_listed_job(job, listed.pop(own), judge.cut or 0))
    yield None, "other jobs", [], [job for job, _ in listed if not job.startswith("DaemonSet/")]


def _check_listed_job(job, items, cut):
    ends = [each for each in items if each["period"] is None]
    yield "ends", int(job.ended < NEVER), len(ends)
    teardown = min((each.since for each in job.spans_of("teardown")), default=job.ended)
    for end in ends:
        at = near(job.ended, job.lag)
        yield "end", Between(at.low - HINDSIGHT_S, at.high), time_of(end["time"])
        yield "has succeeded", job.has_succeeded, end["state"] == "succeeded"
        yield "teardown since", near(teardown, job.lag), time_of(end["teardownSince"] or end["time"])
    if job.has_hidden_stop:
        return
    told = [(each["period"]["activity"], time_of(each["time"])) for each in items if each["period"]]
    told = _steps_since(cut, [each for each in told if each[1] < teardown - ROUNDING_S])
    true = _steps_since(cut, [each[:2] for each in job.periods() if each.since < teardown])
    yield "activities", [activity for activity, _ in true], [activity for activity, _ in told]
    if len(true) == len(told):
        for (activity, since), (_, answer) in zip(true, told, strict=True):
            yield f"beginning ({activity})", near(since, job.lag), answer


def _steps_since(cut, beginnings):
    """Return when each activity began. A wait with several causes counts once, and an instant not at all."""
    by_time = {max(since, cut): activity for activity, since in beginnings}
    return [(activity, next(same)) for activity, same in groupby(by_time, by_time.get)]


def check_metrics(judge):
    judge.usage.update()
    now, jobs = judge.truth.now, judge.truth.jobs
    pods = [job.pod_gpus for job in jobs for pod in job.pods if pod.bound <= now < pod.released]
    yield None, "allocated GPUs", sum(pods), to_card_count(judge.usage.gpus.allocated.total())
    started = [each for each in jobs if each.started < NEVER]
    yield None, "started jobs", len(started), sum(judge.usage.waits.counts)
    waited = sum(_first_wait(each, now) for each in started)
    yield (
        None,
        "seconds waited",
        near(waited, sum(each.lag for each in started)),
        judge.usage.waits.sum_us / SECOND,
    )


def _first_wait(job, now):
    columns = job.wait_columns(now)
    return sum(columns.values()) - columns["afterStops"]


def check_page(judge, job):
    """The page must have the sentences that the other checks judge."""
    text = judge.answers.page_text(job)
    story = judge.answers.about(job, "history", view="story", limit=1)
    lines = map(shorten_gpu_amounts, (story["summary"] or "").splitlines())
    yield "has the story's summary", True, all(each.lower() in text.lower() for each in lines)
    if job.deleted == NEVER and job.started < NEVER and not job.has_hidden_stop:
        yield "says 'has not started'", False, f"{job.name} has not started" in text


def check_timeline(judge, job):
    period = {"since": timestamp(job.created - 1), "until": rfc3339_micro(int(judge.truth.now * SECOND))}
    of_schedulers = {"stage": "scheduling", "limit": 1000, **period}
    rejections = judge.answers.get("rejections", object=job.subject, **of_schedulers)["items"]
    if job.rejections is not None and not job.lag:
        times = {timestamp(time_of(each["time"])) for each in rejections}
        yield "times of rejections", sorted(map(timestamp, job.rejections)), sorted(times)
    if not job.pods:
        return
    subject = _scheduled_subject(job)
    timeline = judge.answers.get("timeline", object=subject, points=2, **period)
    if subject != job.subject:
        rejections = judge.answers.get("rejections", object=subject, **of_schedulers)["items"]
    failed = [each["position"] for each in timeline["attempts"] if each["outcome"] != "scheduled"]
    yield "failed attempts", sorted(each["position"] for each in rejections), failed
    for held in timeline["held"]:
        yield from _check_holder(judge, held)


def check_refusals(judge):
    """Each true refusal lies in a rejection. That begins with a true refusal, and ends before a Pod comes."""
    for stage in ("queue", "creation"):
        items = judge.answers.get("rejections", stage=stage, limit=1000)["items"]
        spans = defaultdict(list)
        for item in items:
            name = item["gang"].rpartition("/")[2]
            name = name if stage == "creation" else name.removeprefix("job-").rpartition("-")[0]
            spans[item["namespace"], name].append(
                (time_of(item["time"]), time_of(item["until"]) if item["until"] else NEVER)
            )
        for job in judge.jobs:
            own = [each for each in spans[job.namespace, job.name] if job.created <= each[0] <= job.deleted]
            times = [at for each, at in job.refusals if each == stage]
            if not job.lag:
                yield from (
                    (job, f"{fact} ({stage})", *values) for fact, *values in _check_spans(job, own, times)
                )


def _check_spans(job, spans, times):
    # A rejection has the log's time, and the week lets some Events arrive late.
    written_at = {at + lag: at for at in sorted(times) for lag in range(MAX_LAG_S + 1)}
    spans = [(written_at.get(begin, begin), end) for begin, end in spans]
    missing = [at for at in times if not any(begin <= at <= end for begin, end in spans)]
    yield "refusals without a rejection", [], missing
    yield "rejections without a refusal", [], [begin for begin, _ in spans if begin not in times]
    ends = [job.admitted, job.deleted, *(pod.created for pod in job.pods)]
    yield "ends within a rejection", [], [at for at in ends for begin, end in spans if begin < at < end]


def _scheduled_subject(job):
    """Return the job's gang, or else its Pod that has waited longest."""
    if job.kind.endswith("PodGroup"):
        return job.subject
    pod = max(job.pods, key=lambda each: min(each.bound, each.down) - each.created)
    return _entity_of(job, pod)


def _entity_of(job, pod):
    return f"PodGroup/{job.namespace}/{pod.group}" if pod.group else f"Pod/{job.namespace}/{pod.name}"


def _check_holder(judge, held):
    """A holder comes with the binding of a Pod, and does not go before the Pods that it had then."""
    name = held["object"].rpartition("/")[2]
    since = time_of(held["since"])
    named = [
        job
        for job in judge.truth.jobs
        if job.subject in (held["workload"], held["object"])
        or any(name in (pod.name, pod.group) for pod in job.pods)
    ]
    holder = next((each for each in reversed(named) if each.created <= since + each.lag), None)
    if holder is None:
        yield "holder", "a job of that time", held
    if holder not in judge.jobs:
        return
    pods = [each for each in holder.pods if each.bound < NEVER]
    pods = [each for each in pods if each.group == name] or pods
    first = min(pods, key=lambda each: abs(each.bound - since))
    yield f"holder's since ({holder.name})", near(first.bound, holder.lag), since
    together = [each for each in pods if each.bound == first.bound]
    earliest = sorted(each.down for each in together)[: held["pods"]][-1]
    latest = max(each.released for each in pods)
    until = Between(earliest - holder.lag, latest + holder.lag)
    yield f"holder's until ({holder.name})", until, time_of(held["until"])


def check_blame(judge, job):
    last = judge.truth.last_started_before(job)
    if job.is_too_large and job.ended == NEVER and last in judge.jobs:
        changes = judge.answers.about(job, "why", deadline=50).get("changes", [])
        sizes = {(str(each["before"]), str(each["after"])) for each in changes}
        yield "sizes of the last run and this run", {(str(last.size), str(job.size))}, sizes


def check_report(judge):
    whole = Span(judge.cut or judge.truth.began, judge.truth.now)
    rows = judge.answers.get("report", by="job", since=timestamp(whole.since))["groups"]
    for job in judge.jobs:
        named = _rows_named_as(job, rows)
        own = [each for each in named if _agrees(near(job.created, job.lag), time_of(each["created"]))]
        yield job, "rows", 1, len(own)
        for row in own:
            rows.remove(row)
            yield from ((job, *fact) for fact in _check_row(job, row, whole))
    if judge.cut is None:
        yield (
            None,
            "other rows with GPUs or stops",
            [],
            [each["name"] for each in rows if each["exactGpus"] or each["stops"]],
        )
    yield from ((None, *fact) for fact in _check_window(judge))
    if judge.jobs_across_cut:
        yield from _check_rows_across_cut(judge)


def _rows_named_as(job, rows):
    return [each for each in rows if (each["kind"].partition(".")[0], each["name"]) == (job.kind, job.name)]


def _check_rows_across_cut(judge):
    """Only a report without `since` has the waits of these jobs."""
    rows = judge.answers.get("report", by="job")["groups"]
    for job in judge.jobs_across_cut:
        own = [each for each in _rows_named_as(job, rows) if time_of(each["created"]) <= judge.cut]
        yield job, "rows", 1, len(own)
        for row in own:
            yield from ((job, *fact) for fact in _check_wait_columns(job, row, judge.truth.now))


def _check_row(job, row, window):
    now = window.until
    yield "started", near(job.started, job.lag), time_of(row["started"])
    yield "ended", near(job.ended, job.lag), time_of(row["ended"])
    yield "GPUs", job.size * job.pod_gpus, row["exactGpus"]
    yield "at least", False, row["atLeast"]
    yield from _check_wait_columns(job, row, now)
    yield "GPU-seconds", near(job.gpu_seconds(window), _gpu_lag(job)), row["gpuHours"] * HOUR
    if job.has_hidden_stop:
        yield "count of stops", _count_range(job.stops), row["stops"]
        return
    yield "stops", dict(Counter(each.cause for each in job.stops)), row["stopsByCause"]


def _check_wait_columns(job, row, now):
    """If the job's past was pruned, and no cache has it, only lower bounds of the sums are known."""

    def expected(seconds, lag):
        return Between(0, near(seconds, lag).high) if row["atLeast"] else near(seconds, lag)

    true = job.wait_columns(now)
    yield "seconds waited", expected(_first_wait(job, now), job.lag), row["waitSeconds"]["max"]
    if not job.has_hidden_stop:
        after_stops = true["afterStops"] + (_waits_of_partial_service(job, now) if row["atLeast"] else 0)
        waited = expected(after_stops, job.lag * (len(job.stops) + len(job.resumptions)))
        yield "seconds waited after stops", waited, row["waitAfterStopsHours"] * HOUR
    if not row["atLeast"]:
        for column, hours in row["waitHours"].items():
            yield f"seconds in a column ({column})", near(true[column], job.lag), hours * HOUR


def _waits_of_partial_service(job, now):
    """Return the wait from a stop to the first start. A pruned log cannot show that no start came before."""
    if job.kind not in ("Deployment", "StatefulSet"):
        return 0
    return max(min(job.started, now) - min((each.at for each in job.stops), default=now), 0)


def _gpu_lag(job):
    return job.lag * job.pod_gpus * len(job.pods)


def _check_window(judge):
    jobs = judge.truth.jobs
    report = judge.answers.get("report", since=timestamp(judge.window.since))
    used = near(sum(each.gpu_seconds(judge.window) for each in jobs), sum(map(_gpu_lag, jobs)))
    yield "GPU-seconds in the window", used, report["gpuHours"]["allocated"] * HOUR
    if "stopsInWindow" not in report:
        yield "stopsInWindow", "a list", None
        return
    told = {each["cause"]: each for each in report["stopsInWindow"]}
    stops = [(job, stop) for job in jobs for stop in job.stops if stop.at >= judge.window.since]
    yield (
        "stops in the window",
        _count_range([stop for _, stop in stops]),
        sum(each["stops"] for each in told.values()),
    )
    causes = {stop.cause for _, stop in stops} | set(told)
    if any(stop.is_hidden for _, stop in stops):
        causes -= CAUSES_OF_HIDDEN_STOPS
    for cause in sorted(causes):
        own = [(job, stop) for job, stop in stops if stop.cause == cause]
        answer = told.get(cause, Counter())
        yield f"stops in the window ({cause})", len(own), answer["stops"]
        yield f"jobs stopped in the window ({cause})", len({job for job, _ in own}), answer["jobs"]
        if all(job in judge.jobs for job, _ in own):
            lost = sum(job.gpu_seconds_lost(stop) for job, stop in own)
            lag = sum(_gpu_lag(job) for job, _ in own)
            yield f"GPU-seconds lost ({cause})", near(lost, lag), answer["gpuHoursLost"] * HOUR


def check_plan(judge):
    load = judge.answers.load()
    for job in judge.jobs:
        named = [each for each in load.jobs if each.name.endswith(f"/{job.namespace}/{job.name}")]
        own = [each for each in named if _agrees(near(job.created, job.lag), each.created_us / SECOND)]
        if not job.is_too_large:
            yield job, "jobs in the load", 1, len(own)
        for loaded in own:
            yield from ((job, *fact) for fact in _check_loaded_job(job, loaded))


def _check_loaded_job(job, loaded):
    yield "members", job.size - _surplus_members(job, loaded), sum(each.count for each in loaded.pods)
    waited = NEVER if loaded.waited_us is None else loaded.waited_us / SECOND
    yield "recorded wait", near(job.bound - job.created, job.lag), waited
    if len(job.needs) == 1 and not job.suspensions and not job.has_hidden_stop:
        yield "later Pods", 0, sum(each.count for each in loaded.later)
    if job.has_succeeded and not job.suspensions and not job.has_hidden_stop:
        told = sorted((each.run_us or NEVER) / SECOND for each in loaded.pods for _ in range(each.count))
        true = _run_times(job, is_queued=loaded.workload is not None)
        for truth, answer in zip(true, told, strict=False):
            yield "run time of a member", near(truth, job.lag), answer


def _surplus_members(job, loaded):
    """A load omits a Pod that was deleted without a node or a replacement, while its gang ran without it."""
    if job.bound == NEVER or loaded.workload is not None:
        return 0
    pods = [each for each in job.pods if each.down > job.bound and each.member < job.size]
    counts = Counter(each.member for each in pods)
    return sum(counts[each.member] == 1 and each.released < NEVER == each.bound for each in pods)


def _run_times(job, *, is_queued):
    """The members of a Workload wait for each other, unless a Pod ends before all have nodes."""
    evicted = max((stop.at for stop in job.stops if stop.cause == "preemptedByQueue"), default=0)
    pods = [each for each in job.pods if each.created > evicted]
    bindings = sorted(each.bound for each in pods)
    bound = next(at for at in bindings if job.has_enough("bound", at))
    spans = [_run_span(job, member, bound) for member in range(job.size)]
    complete = bindings[: job.size][-1]
    works_from = complete if is_queued and all(each.released > complete for each in pods) else 0
    return sorted(end - max(start, works_from) for start, end in spans)


def _run_span(job, member, bound):
    """A member runs until its last Pod ends. It begins again after a preemption: a plan makes its own."""
    pods = [each for each in job.pods if each.member == member and each.bound < NEVER]
    preemptions = [stop.at for stop in job.stops if stop.cause in PREEMPTIONS and set(stop.pods) & set(pods)]
    pods = [each for each in pods if each.down > bound and each.bound > max(preemptions, default=0)]
    return pods[0].bound, pods[-1].released


def check_whatif(judge):
    """With many more nodes, exactly the pending Pods get nodes."""
    answer = judge.answers.whatif({"addNodes": [{"count": 24, "like": judge.truth.spare_node}], "for": "1m"})
    outcomes = {each["entity"]: each for each in answer["differences"]}
    for job in judge.jobs:
        entities = defaultdict(list)
        for pod in job.pods:
            if pod.released == NEVER:
                entities[_entity_of(job, pod)].append(pod)
        for entity, pods in entities.items():
            yield from ((job, *fact) for fact in _check_outcome(job, pods, outcomes.get(entity)))


def _check_outcome(job, pods, outcome):
    pending = [each for each in pods if each.bound == NEVER]
    yield "is affected", bool(pending), bool(outcome)
    if not (pending and outcome):
        return
    without = outcome["without"]
    yield (
        "Pods, and those on nodes",
        (len(pods), len(pods) - len(pending)),
        (without["pods"], without["bound"]),
    )
    changed = outcome["with"]
    yield "Pods on nodes with the change", len(pods), changed["bound"]
    if changed["started"]:
        since = time_of(changed["started"]) - changed["waitedUs"] / SECOND
        yield "waits since", near(min(each.created for each in pending), job.lag), since


JOB_CHECKS = {
    "why": check_why,
    "why-at": check_past_why,
    "story": check_story,
    "page": check_page,
    "timeline": check_timeline,
    "blame": check_blame,
}
CLUSTER_CHECKS = {
    "report": check_report,
    "plan": check_plan,
    "whatif": check_whatif,
    "refusals": check_refusals,
    "periods": check_periods,
    "pruned-story": check_lives_across_cut,
    "metrics": check_metrics,
}
COMMANDS = (*JOB_CHECKS, *CLUSTER_CHECKS)
