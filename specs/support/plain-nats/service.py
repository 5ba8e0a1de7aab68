"""The patterns python-request and python-push, with the Python client's default options. See bench/patterns/program.mjs."""
import asyncio, base64, json, os, re, time

import nacl.signing
import nats
from nats.js.api import ConsumerConfig

WORK_SECONDS = 0.05


def record(event, **fields):
    print(json.dumps({"event": event, "at": int(time.time() * 1000), **fields}), flush=True)


def credential():
    with open(os.environ["NATS_CREDS"]) as file:
        return re.findall(r"-{3,}BEGIN.*\n(\S+)", file.read())


def sign(nonce):
    key = nacl.signing.SigningKey(base64.b32decode(credential()[1] + "======")[2:34])
    return base64.b64encode(key.sign(nonce.encode()).signature)


async def reply(request):
    await asyncio.sleep(WORK_SECONDS)
    await request.respond(request.data + b" " + os.environ["HOSTNAME"].encode())


async def handle(job):
    await asyncio.sleep(WORK_SECONDS)
    record("handled", id=job.data.decode())


async def main():
    login = {"user_jwt_cb": lambda: credential()[0].encode(), "signature_cb": sign}
    nc = await nats.connect(
        os.environ["NATS_URL"],
        inbox_prefix=os.environ["NATS_INBOX_PREFIX"],
        **(login if "NATS_CREDS" in os.environ else {}),
    )
    await nc.subscribe("ask.python-request", queue="q", cb=reply)
    config = ConsumerConfig(ack_wait=5)
    await nc.jetstream().subscribe("jobs.python-push", queue="python-push", stream="JOBS", config=config, cb=handle)
    record("connected")
    while not nc.is_closed:
        await asyncio.sleep(0.2)
    record("closed")


asyncio.run(main())
