"""Regenerates the pages and their charts from results.json, without measuring."""

from pathlib import Path

from .pages.page import write_page

OPTIONS = [("directory", {"type": Path, "help": "for example docs/performance"})]


def main(run):
    write_page(run.options.directory)
