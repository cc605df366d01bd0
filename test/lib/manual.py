"""Extracts commands and settings from the manual, so that tests run what a reader would. `page` is a path relative to docs/."""

import os
import re

from report import check_equal

DOCS = os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))), "docs")
README = "../README.md"
BLOCK = re.compile(r"^```\w*\n(.*?)^```$", re.M | re.S)


def _text(page):
    with open(os.path.join(DOCS, page), encoding="utf-8") as file:
        return file.read()


def inline(page, begin):
    """Returns the page's only inline code span that starts with `begin`."""
    found = re.findall(r"`(%s[^`]*)`" % re.escape(begin), BLOCK.sub("", _text(page)))
    check_equal(len(found), 1, "places of docs/%s with `%s...`" % (page, begin))
    return found[0]


def block(page, words):
    """Returns the page's only code block that contains `words`."""
    found = [text for text in BLOCK.findall(_text(page)) if words in text]
    check_equal(len(found), 1, "blocks of docs/%s with `%s`" % (page, words))
    return found[0]


def command(page, begin):
    """Returns the page's only command that starts with `begin`, with its continuation lines but without trailing comments."""
    text = block(page, begin)
    found = re.findall(r"^(?:\$ )?(%s(?:.*\\\n)*.*)$" % re.escape(begin), text, re.M)
    check_equal(len(found), 1, "commands of docs/%s that begin with `%s`" % (page, begin))
    return re.sub(r"  +#.*", "", found[0])
