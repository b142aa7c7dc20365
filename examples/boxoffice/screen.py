"""Shows the free seats of a show, live: `python screen.py URL SHOW`."""

import sys

from app.seats import Change
from smrcloud.client import Client

office, show = Client(sys.argv[1]), sys.argv[2]

# The subscription comes first, so no change is missed. One that `free` already reflects does no lasting harm.
with office.subscribe("changes", Change) as events:
    free = office.command("free", {"show": show}, result=set[int])
    print(sorted(free), flush=True)
    for event in events:
        if event.gap:
            free = office.command("free", {"show": show}, result=set[int])
        elif event.value.show != show:
            continue
        elif event.value.are_free:
            free.update(event.value.seats)
        else:
            free.difference_update(event.value.seats)
        print(sorted(free), flush=True)
