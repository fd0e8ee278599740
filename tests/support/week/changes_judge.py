"""Compares `ganger changes` with the true harm of a week, with `why`, and with the runs that then come."""

from collections import Counter

from support.stopped_jobs.cluster import timestamp
from support.week.answers import time_of
from support.week.harm import (
    CANNOT_START,
    CONTRIBUTED,
    COULD_NOT_START,
    IF_SUBMITTED_AGAIN,
    NEXT_RUN,
    STOPPED,
    WAITS,
    Harm,
    harms_since,
    is_blocked,
    may_follow_from_growth,
    operation_at,
    possible_contributions,
    possible_waits,
)
from support.week.judge import Judge, near
from support.week.truth import NEVER

DEADLINE_S = 50
NEXT_RUNS = (NEXT_RUN, IF_SUBMITTED_AGAIN)


class ChangesJudge(Judge):
    """`later` is the truth after all next runs were submitted. The log then goes on beyond `truth`."""

    def __init__(self, truth, answers, *, later=None, **options):
        super().__init__(truth, answers, **options)
        self.later = later
        self.period = {"since": timestamp(self.window.since), "deadline": DEADLINE_S}
        if later:
            self.period["until"] = timestamp(truth.now)

    def _facts_of(self, _command):
        answer = self.answers.get("changes", **self.period)
        listed = answer["operations"] + answer["earlierOperations"]
        for facts in (self._check_victims(answer, listed), self._check_operations(answer, listed)):
            yield from ((None, *fact) for fact in facts)
        victims = [(each, victim) for each in listed for victim in each["hurt"]]
        blocked = [each for each in victims if each[1]["harm"] in (CANNOT_START, COULD_NOT_START)]
        for operation, victim in self._choose("changed", blocked):
            yield from self._check_why(operation, victim)
        if self.later and not self.cut:
            yield from self._check_next_runs(
                {each["job"] for _, each in victims if each["harm"] in NEXT_RUNS}
            )

    def _true_operation(self, listed):
        return operation_at(self.truth, time_of(listed["since"]))

    def _check_victims(self, answer, listed):
        true = harms_since(self.truth, self.window.since)
        told = [
            Harm(self._true_operation(each) or each["summary"], victim["job"], victim["harm"])
            for each in listed
            for victim in each["hurt"]
        ]
        told += [Harm(None, each["job"], each["harm"]) for each in answer["unexplained"]]
        if not self.truth.capacities:
            told = [each for each in told if each.kind == STOPPED]
        if self.cut:
            true = set(self._harms_left_by_prune(true, told))
        true |= set(possible_waits(self.truth)).intersection(told)
        true |= set(possible_contributions(self.truth, true)).intersection(told)
        true |= {each for each in told if may_follow_from_growth(self.truth, each)}
        for harm, count in sorted((dict.fromkeys(true, 0) | Counter(told)).items(), key=str):
            yield f"{harm.kind} ({harm.job}, by {harm.operation})", int(harm in true), count
        kinds = {victim["harm"] for each in answer["operations"] for victim in each["hurt"]}
        yield "any hurt", bool(kinds - {IF_SUBMITTED_AGAIN, WAITS, CONTRIBUTED}), answer["anyHurt"]
        if any(each.until > self.window.since for each in self.truth.lost_gaps):
            yield "admits a gap", True, bool(answer["unexamined"])
        elif not (self.cut or self.truth.lost_gaps):
            yield "unexamined", [], answer["unexamined"]

    def _harms_left_by_prune(self, harms, told):
        """A pruned operation explains nothing, and a run that began before the cut may be forgotten."""
        series = {each.subject: each for each in self.truth.series if each.runs and not each.cron_job}
        for harm in harms:
            if harm.operation and harm.operation.began < self.cut:
                is_of_cron_job = harm.kind == NEXT_RUN and harm.job not in series
                if harm.kind == CANNOT_START or is_of_cron_job:
                    yield harm._replace(operation=None)
            elif harm.kind in NEXT_RUNS and harm.job in series:
                runs = series[harm.job].runs
                as_single_run = harm._replace(kind=IF_SUBMITTED_AGAIN)
                if harm in told or runs[0].created > self.cut:
                    yield harm
                elif as_single_run in told or runs[-1].ended > self.cut:
                    yield as_single_run
            else:
                yield harm

    def _check_operations(self, answer, listed):
        planted = [(true, each) for each in listed if (true := self._true_operation(each))]
        for true, count in Counter(true for true, _ in planted).items():
            yield f"times listed ({true})", 1, count
        for true, told in planted:
            last = true.changes[-1][0]
            yield f"has victims ({true})", True, bool(told["hurt"])
            yield f"writer ({true})", true.writer, told["writer"]
            yield f"is in the period ({true})", last > self.window.since, told in answer["operations"]
            if true.began > (self.cut or 0):
                yield f"since ({true})", near(true.changes[0][0], 0), time_of(told["since"])
            yield f"until ({true})", near(last, 0), time_of(told["until"])
            yield f"taken back ({true})", near(true.taken_back, 0), time_of(told["takenBack"])
        for true, told in self._choose("operation", planted):
            yield from self._check_alone(true, told)

    def _check_alone(self, true, told):
        """Asked for by its position, an operation has all its objects, and the same victims."""
        found = self.answers.get("changes", position=told["position"], **self.period)["operations"]
        yield f"operations at its position ({true})", [told["summary"]], [each["summary"] for each in found]
        for alone in found:
            objects = {each["object"] for each in alone["changes"]}
            yield f"objects ({true})", {subject for _, subject in true.changes}, objects
            yield f"victims at its position ({true})", _victims_of(told), _victims_of(alone)

    def _check_why(self, operation, victim):
        at = time_of(victim["at"]["time"])
        jobs = {each.subject: each for each in self.truth.jobs if each.created <= at}
        jobs |= {each.cron_job: each.runs[-1] for each in self.truth.series if each.runs}
        job = jobs.get(victim["job"])
        if job is None:
            yield None, "victim", "a job of that time", victim["job"]
            return
        answer = self.answers.about(job, "why", at=victim["at"]["time"], deadline=DEADLINE_S)
        yield job, "outlook of why", "stuck", answer.get("outlook")
        blamed = {each["operation"]["position"]: each["operation"] for each in answer.get("changes", [])}
        own = blamed.pop(operation["position"], None)
        yield job, f"why blames it ({operation['summary']})", True, bool(own)
        if self.truth.capacities:
            yield job, "why blames others", {}, blamed
        if own and at >= time_of(operation["until"]):
            for key in ("since", "until", "writer"):
                yield job, f"{key} in why ({operation['summary']})", operation[key], own[key]

    def _check_next_runs(self, warned):
        for before, after in zip(self.truth.series, self.later.series, strict=True):
            for job in after.runs[len(before.runs) :]:
                is_warned = before.subject in warned
                yield job, "was warned of", is_blocked(self.later, job, self.later.now), is_warned
                if job.started == NEVER:
                    outlook = self.answers.about(job, "why", deadline=0).get("outlook")
                    yield job, "outlook of the next run", "stuck" if is_warned else "waiting", outlook


def _victims_of(operation):
    return [(each["job"], each["harm"]) for each in operation["hurt"]]
