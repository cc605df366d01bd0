"""Headless Chromium, controlled over a pipe.

    with Browser() as browser:
        tab = browser.open("http://127.0.0.1:7402/", width=400)
        tab.ask("document.title")     # the value of an expression, which may be a promise
        tab.troubles                  # errors and warnings of the page's console
        tab.picture("page.png")

The browser reaches only 127.0.0.1: other names and addresses fail to resolve.
"""

import base64
import json
import os
import select
import shutil
import signal
import subprocess
import time

from report import Failure, Skip, check, wait_for
from server import remove_dir, temp_dir

ANSWER_S = 180  # generous, since a busy machine must not fail a test
FLAGS = ["--headless", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars",
         "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
         "--disable-extensions", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


class Browser:
    def __init__(self):
        program = shutil.which("chromium")
        if program is None:
            raise Skip("chromium is missing: tools/deps ecosystem")
        self.home = temp_dir("torc-browser")
        theirs_in, self.out = os.pipe()
        self.input, theirs_out = os.pipe()
        # Chromium reads descriptor 3 and writes 4. The shell redirects these to the pipes.
        command = ["sh", "-c", 'exec "$@" 3<&%d 4>&%d' % (theirs_in, theirs_out), "sh", program, *FLAGS,
                   "--user-data-dir=" + self.home, "about:blank"]
        self.process = subprocess.Popen(command, pass_fds=(theirs_in, theirs_out), stdin=subprocess.DEVNULL,
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True,
                                        env=dict(os.environ, HOME=self.home))
        os.close(theirs_in)
        os.close(theirs_out)
        self.number = 0
        self.read = b""
        self.tabs = {}  # by the id of their session

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            self.call("Browser.close")  # lets Chromium stop its child processes
            self.process.wait(ANSWER_S)
        except (Failure, OSError, subprocess.TimeoutExpired):
            os.killpg(self.process.pid, signal.SIGKILL)  # start_new_session gave Chromium its own process group
            self.process.wait()
        os.close(self.out)
        os.close(self.input)
        remove_dir(self.home)

    def _answer(self, deadline):
        """Reads the next message and returns it. An event is passed to its tab instead, and None is returned."""
        while b"\0" not in self.read:
            left = deadline - time.monotonic()
            check(left > 0 and select.select([self.input], [], [], left)[0], "chromium does not answer")
            got = os.read(self.input, 1 << 20)
            check(got, "chromium has ended")
            self.read += got
        text, self.read = self.read.split(b"\0", 1)
        message = json.loads(text)
        if "id" in message:
            return message
        if message.get("sessionId") in self.tabs:
            self.tabs[message["sessionId"]].notice(message["method"], message["params"])
        return None

    def call(self, method, session=None, **params):
        """Sends a DevTools protocol command and returns its result."""
        self.number += 1
        request = {"id": self.number, "method": method, "params": params}
        if session:
            request["sessionId"] = session
        data = json.dumps(request).encode() + b"\0"
        while data:
            data = data[os.write(self.out, data):]
        deadline = time.monotonic() + ANSWER_S
        while True:
            message = self._answer(deadline)
            if message and message["id"] == self.number:
                check("error" not in message, "%s: %s", method, message.get("error"))
                return message["result"]

    def open(self, url, width, height=900, dark=False, phone=False):
        """Opens the page in a new tab, and returns the tab once the page has loaded."""
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        tab = self.tabs[session] = Tab(self, session, target)
        for domain in "Page", "Runtime", "Log":
            tab.call(domain + ".enable")
        tab.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=2 if phone else 1, mobile=phone)
        tab.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])
        error = tab.call("Page.navigate", url=url).get("errorText")
        if error:
            raise Failure("%s: %s" % (url, error))
        deadline = time.monotonic() + ANSWER_S
        while tab.url != url:  # until then, ask() would run in about:blank
            self._answer(deadline)
        tab.ask("document.readyState === 'complete' || new Promise((loaded) => addEventListener('load', () => loaded(true)))")
        return tab


class Tab:
    def __init__(self, browser, session, target):
        self.browser = browser
        self.session = session
        self.target = target
        self.url = None
        self.troubles = []
        self.paused = []  # the events of requests that wait for log_in()

    def notice(self, method, params):
        if method == "Page.frameNavigated":
            self.url = params["frame"]["url"]
        elif method.startswith("Fetch."):
            self.paused.append(params)
        elif method == "Runtime.exceptionThrown":
            self.troubles.append(json.dumps(params["exceptionDetails"]))
        elif method == "Log.entryAdded" and params["entry"]["level"] in ("error", "warning"):
            self.troubles.append("%s %s" % (params["entry"]["text"], params["entry"].get("url", "")))
        elif method == "Runtime.consoleAPICalled" and params["type"] in ("error", "warning", "assert"):
            self.troubles.append(json.dumps(params["args"]))

    def call(self, method, **params):
        return self.browser.call(method, self.session, **params)

    def ask(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, awaitPromise=True, returnByValue=True)
        check("exceptionDetails" not in result, "%s: %s", expression, result.get("exceptionDetails"))
        return result["result"].get("value")

    def log_in(self, action, user=None, password=None):
        """Calls action(), and fills in the login dialog that follows. Cancels the dialog if there is no user."""
        def challenge():
            self.ask("0")  # receives events
            event = self.paused.pop(0) if self.paused else {}
            if event and "authChallenge" not in event:
                self.call("Fetch.continueRequest", requestId=event["requestId"])
            return "authChallenge" in event and event["requestId"]

        answer = {"response": "ProvideCredentials", "username": user, "password": password} if user else {"response": "CancelAuth"}
        self.paused = []
        self.call("Fetch.enable", handleAuthRequests=True)
        action()
        self.call("Fetch.continueWithAuth", requestId=wait_for("the login dialog", challenge), authChallengeResponse=answer)
        self.call("Fetch.disable")

    def close(self):
        del self.browser.tabs[self.session]
        self.browser.call("Target.closeTarget", targetId=self.target)

    def picture(self, path):
        """Saves a screenshot of the whole page, including the part outside the viewport."""
        data = self.call("Page.captureScreenshot", format="png", captureBeyondViewport=True)["data"]
        with open(path, "wb") as file:
            file.write(base64.b64decode(data))
