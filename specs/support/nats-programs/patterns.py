"""The usual patterns with the Python client. See specs/system/nats-clients.spec.ts."""
import asyncio, base64, os, re

import nacl.signing
import nats
import nats.micro
from nats.js.api import ConsumerConfig

with open(os.environ["NATS_CREDS"]) as file:
    JWT, SEED = re.findall(r"-{3,}BEGIN.*\n(\S+)", file.read())
KEY = nacl.signing.SigningKey(base64.b32decode(SEED + "======")[2:34])


def show(pattern, data):
    print(f"{pattern}: {data.decode()}")


async def main():
    nc = await nats.connect(
        os.environ["NATS_URL"],
        inbox_prefix=os.environ["NATS_INBOX_PREFIX"],
        user_jwt_cb=JWT.encode,
        signature_cb=lambda nonce: base64.b64encode(KEY.sign(nonce.encode()).signature),
    )
    js = nc.jetstream(timeout=10)

    await js.publish("orders.new", b"order")
    [order] = await (await js.pull_subscribe_bind("worker", "ORDERS")).fetch(1, timeout=10)
    await order.ack_sync(timeout=10)
    show("pull", order.data)
    show("push", (await (await js.subscribe("orders.new")).next_msg(10)).data)
    named = await nc.subscribe("mine.orders")
    await js.add_consumer("ORDERS", ConsumerConfig(durable_name="named", deliver_subject="mine.orders"))
    show("named push", (await named.next_msg(10)).data)

    cache = await js.key_value("cache")
    await cache.put("key", b"value")
    show("bucket", (await cache.get("key")).value)
    show("watch", (await (await cache.watch("key")).updates(10)).value)

    answers = await nc.subscribe("mine.answers")
    await nc.publish("echo", b"hello", reply="mine.answers")
    show("named reply", (await answers.next_msg(10)).data)

    async def route(request):
        await nc.publish("echo", request.data, reply=request.reply)

    await nc.subscribe("front", cb=route)
    show("router", (await nc.request("call.front", b"routed", 10)).data)

    files = await js.object_store("files")
    await files.put("a", bytes(1_000_000))
    await files.put("a", b"replaced")
    show("object", (await files.get("a")).data)

    async def get(request):
        await (request.respond(b"5") if request.data else request.respond_error("400", "no item"))

    service = await nats.micro.add_service(nc, name="prices", version="1.0.0")
    await service.add_endpoint(name="get", subject="mine.prices", handler=get)
    await nc.request("mine.prices", b"", 10)
    show("service", (await nc.request("mine.prices", b"tea", 10)).data)
    await nc.close()


asyncio.run(main())
