"""The random walk of the suite `mistakes`: an operator works on real servers, and makes ordinary mistakes.

    site.py       the servers, folders and writer, and what is known to be in them
    checks.py     what must hold after every step
    step.py       the mistakes, and how each is applied to a command
    data.py       steps on keys and files: imports, exports, snapshots
    backups.py    steps on backup stores
    nodes.py      starts, stops, and changes of the cluster's members
    outdated.py   nodes and directories with outdated state
    planted.py    harm that the checks must notice
    walk.py       the deck of steps and mistakes, the table of those that wait for a fix, and the program that runs a seed
"""
