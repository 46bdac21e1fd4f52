"""Drives Chromium through every page of the console, and attacks it from other sites.

LONG=1 loads pages with 5,000 topics. The other environment variables are:

- CONSOLE_DIRECTORY: a build of the console to test in place of the embedded one.
- CONSOLE_SCREENSHOTS: a directory for screenshots of every page, in both themes.
- CHROMIUM: the path of the browser, if it is not `chromium-headless-shell` or `chromium`.
"""
