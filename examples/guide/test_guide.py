import sys
from datetime import timedelta

import pytest
from smrcloud import Refusal
from smrcloud.testing import Service


def test_a_refusal_undoes_earlier_writes() -> None:
    with Service(sys.executable, "stock.py") as stock:
        assert stock.command("add", {"item": "pen"}) == 1
        stock.restore()  # continues from a checkpoint, in new processes
        with pytest.raises(Refusal, match="no ink left"):
            stock.command("take", {"items": ["pen", "ink"]})
        assert stock.command("add", {"item": "pen"}) == 2


def test_only_unpaid_orders_expire() -> None:
    with Service(sys.executable, "shop.py") as shop:
        key = shop.command("order", {"customer": "ann"})
        shop.command("order", {"customer": "ann"})
        shop.command("pay", {"key": key, "invoice": "R-1"})
        assert [event["invoice"] for event in shop.events("paid")] == ["R-1"]
        shop.pass_time(timedelta(days=2))
        assert [row["key"] for row in shop.command("newest", {"name": "ann"})["rows"]] == [key]


def test_two_orders_cannot_share_an_invoice() -> None:
    with Service(sys.executable, "shop.py") as shop:
        first, second = (shop.command("order", {"customer": name}) for name in ["ann", "bob"])
        shop.command("pay", {"key": first, "invoice": "R-1"})
        with pytest.raises(Refusal, match="index `by_invoice` of `orders` is unique"):
            shop.command("pay", {"key": second, "invoice": "R-1"})
        assert len(shop.events("paid")) == 1


def test_prices_survive_a_release_and_a_rollback() -> None:
    with Service(sys.executable, "prices.py") as prices:
        prices.command("offer", {"item": "pen", "euros": 3})
        prices.release("v2")
        assert prices.command("price", {"item": "pen"}) == {"cents": 300}
        prices.release("v1")
        assert prices.command("price", {"item": "pen"}) == 3
