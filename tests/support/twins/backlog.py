"""A played cluster with several gangs, each of which has run once. A Pod takes a whole node."""

from support.twins.changes import Change
from support.twins.play import Script, Setting
from support.twins.record import write_record
from support.twins.samples import merged, samples_of


class Backlog(Script):
    """`sizes` has the Pods of each job, by its name. The nodes are `n1` to `n6`."""

    def __init__(self, sizes, *topics, objects=()):
        super().__init__(Setting("alone", ("nodes", *topics), shape="gang"), ())
        self._sizes = sizes
        for each in (*samples_of(self._setting.topics).objects, *map(node, range(3, 7)), *objects):
            self.cluster.apply(each)
        self._settle()
        self.cluster.wait(7200)
        self.run_each_once()

    def run_each_once(self):
        for name, size in self._sizes.items():
            run = self.submit(name, size)
            assert run.is_running
            self._end(run)

    def submit(self, name, size, priority="normal"):
        pod = {"schedulingGroup": {"podGroupName": name}, "priorityClassName": priority}
        metadata = {"name": name, "labels": {"kueue.x-k8s.io/priority-class": priority}}
        spec = {"parallelism": size, "completions": size, "template": {"spec": pod}}
        return self._start(merged(self._job, {"metadata": metadata, "spec": spec}))

    def submit_all(self):
        """Submit the jobs in their order, and return the names of those that run."""
        runs = {name: self.submit(name, size) for name, size in self._sizes.items()}
        return {name for name, run in runs.items() if run.is_running}

    def edit_template(self, **spec):
        self._job = merged(self._job, {"spec": {"template": {"spec": spec}}})

    def put(self, manifest):
        self._make(Change(manifest, manifest, "edited"))

    def delete(self, manifest):
        self._make(Change(manifest, None, "deleted"))

    def recorded_in(self, store):
        self.cluster.emit(self._runs[-1].job, "clock", "Tick", "A record ends at its last change.")
        return write_record(store, self.cluster.record().batches)


def sample(topic, kind, **fields):
    """Return the first object of a kind in a topic, with other `fields`."""
    first = next(each for each in samples_of(("nodes", topic)).objects if each["kind"] == kind)
    return merged(first, fields)


def node(number, **spec):
    return sample("nodes", "Node", metadata={"name": f"n{number}"}, spec=spec)
