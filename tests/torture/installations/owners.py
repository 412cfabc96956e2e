"""Clients that own their keys, so that a model of models.py can predict every reply.

They send commands alone, in pipelines, transactions, scripts and functions. A command without a definite outcome may
still run much later. Its keys are therefore retired with the states that they may have, and are read again at the
end."""
import itertools
import json

from client import LOST, Error, Map, Workload, has_failed, is_open, is_refused, require
from models import SCRIPT
from plan import MEMORY_MODES

LUA_CALLS = {"script": ("EVAL", SCRIPT), "function": ("FCALL", "run_commands")}
OPERATIONS_PER_MODEL = 400


def comparable(reply):
    """Of an error, only the code counts."""
    if isinstance(reply, list):
        return ["map"] * isinstance(reply, Map) + [comparable(element) for element in reply]
    return Error(reply.split()[0]) if isinstance(reply, Error) else reply


async def send_atomically(client, model, commands, form):
    """Returns a reply for each command. If the whole has failed, each has that error."""
    if form in LUA_CALLS:
        reply = await client.do(*LUA_CALLS[form], len(model.keys), *model.keys, json.dumps(commands), client.protocol)
    else:
        watch = [("WATCH", model.keys[0])] * (form == "watch")
        *queued, reply = await client.pipeline([*watch, ("MULTI",), *commands, ("EXEC",)])
        if reply is None and watch:  # This is allowed although no other client writes the key.
            reply = Error("EXECABORT")
        elif reply is LOST:
            reply = next((each for each in queued if is_open(each)), reply)
        elif isinstance(reply, Error) and reply.startswith("EXECABORT") and "previous errors" in reply:
            require(any(map(is_refused, queued)), f"{commands} are queued with {queued}")
    require(isinstance(reply, list) or has_failed(reply), f"{commands} in a {form} get {reply}")
    return reply if isinstance(reply, list) else [reply] * len(commands)


async def possible_states(model, steps):
    """A step is a list of commands, and whether it has certainly run."""
    saved, states = await model.save(), []
    for choices in itertools.product(*(((True,) if is_certain else (False, True)) for _, is_certain in steps)):
        await model.restore(saved)
        await model.apply([words for (commands, _), has_run in zip(steps, choices) if has_run for words in commands])
        states.append(comparable(await model.apply(model.reads)))
    return states


class Owner(Workload):
    def __init__(self, installation, client, new_model):
        self.installation, self.client, self.new_model = installation, client, new_model
        self.retired = []  # pairs of a model and its possible states

    async def operate(self, model):
        """Returns the possible states if the outcome is open."""
        draw = self.installation.random
        commands = [model.next_command() for _ in range(draw.choice((1, 1, 2) if model.is_split else (1, 1, 2, 4)))]
        forms = ["pipeline"] + ([] if model.is_split else ["pipeline", "transaction", "watch", *LUA_CALLS])
        # A script cannot both write and query, and those of Redis 7.0 cannot call a blocking command.
        not_in_lua = ("FT.", "BL", "BZ") if self.client.protocol == 3 else "FT."
        fits_lua = not any(words[0].startswith(not_in_lua) for words in commands)
        form = draw.choice([form for form in forms if fits_lua or form not in LUA_CALLS])
        if form == "pipeline":
            replies = await self.client.pipeline(commands)
        else:
            replies = await send_atomically(self.client, model, commands, form)
        require({*MEMORY_MODES} & {*self.installation.features} or Error("OOM") not in comparable(replies),
                f"without a memory limit, {commands} in a {form} get {replies}")
        results = [(words, reply) for words, reply in zip(commands, replies, strict=True) if not is_refused(reply)]
        certain = list(itertools.takewhile(lambda result: not is_open(result[1]), results))
        predict = model.apply_in_script if form in LUA_CALLS and self.client.protocol == 3 else model.apply
        for (words, reply), wanted in zip(certain, await predict([words for words, _ in certain]), strict=True):
            require(comparable(reply) == comparable(wanted),
                    f"{self.client.connection.name} answers {str(words)[:200]} in a {form} with {str(reply)[:300]}, "
                    f"not {str(wanted)[:300]}; sent: {commands}")
            self.installation.note(model.what, *model.features, *self.client.features,
                                   *["functions"] * (form == "function"))
        if len(certain) == len(results):
            return None
        self.installation.note("open outcomes")
        steps = [([part], not is_open(reply)) for words, reply in results[len(certain):] for part in model.parts(words)]
        return await possible_states(model, steps if form == "pipeline" else [(commands, False)])

    async def run(self):
        while self.installation.is_loaded:
            model, states = self.new_model(), None
            self.installation.hot_keys.add(model.keys[0])
            for _ in range(OPERATIONS_PER_MODEL):
                await self.client.pause()
                if not self.installation.is_loaded or (states := await self.operate(model)):
                    break
            self.installation.hot_keys.remove(model.keys[0])
            self.retired.append((model, states or await possible_states(model, [])))

    async def finish(self):
        for model, states in self.retired:
            state = await self.client.pipeline(model.reads)
            if any(map(has_failed, state)):
                state = [await self.client.insist(*words) for words in model.reads]
            state = comparable(state)
            differences = [each for each in zip(model.reads, state, states[0]) if each[1] != each[2]]
            require(state in states, f"at the end, keys have none of {len(states)} possible states: {differences}")
