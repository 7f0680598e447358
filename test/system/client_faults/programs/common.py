"""What the Python clients share."""
import os
import time

hosts = os.environ["HOSTS"].split()
proxy, password, key = (os.environ[name] for name in ("PROXY", "PASSWORD", "NAME"))


def done(start_ms):
    os.write(1, f"done {start_ms}\n".encode())


def repeat(send):
    """Calls `send` with the time, twice a second."""
    while True:
        try:
            send(int(time.time() * 1000))
        except Exception as error:
            os.write(1, f"failed {error!r}\n".encode())
        time.sleep(0.5)
