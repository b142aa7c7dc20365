"""Sends the confirmations: `python mail.py URL`. Without $SMTP_HOST, it prints them."""

import os
import smtplib
import sys
from email.headerregistry import Address
from email.message import EmailMessage

from app.bookings import Confirmation
from smrcloud.client import Client, Event, SetAside


def send(event: Event[Confirmation]) -> None:
    booked, mail = event.value, EmailMessage()
    mail["From"] = os.environ.get("MAIL_FROM", "boxoffice@example.org")
    try:
        mail["To"] = Address(addr_spec=booked.email)
    except Exception as error:
        raise SetAside(f"{booked.email!r} is no address") from error
    mail["Subject"] = f"Booking {booked.number} for {booked.show}"
    # A mail is sent again if the worker dies before its acknowledgement. It has the same id then.
    mail["Message-ID"] = f"<{event.key}@boxoffice>"
    mail.set_content(f"Dear {booked.name}, your seats are {', '.join(map(str, booked.seats))}.")
    if "SMTP_HOST" not in os.environ:
        print(mail, flush=True)
        return
    with smtplib.SMTP(os.environ["SMTP_HOST"], int(os.environ.get("SMTP_PORT", "25")), timeout=30) as server:
        try:
            server.send_message(mail)
        except smtplib.SMTPRecipientsRefused as error:
            # A code below 500 asks for a later attempt.
            if all(code >= 500 for code, _ in error.recipients.values()):
                raise SetAside(f"the mail server refuses {booked.email}") from error
            raise


if __name__ == "__main__":
    # The pauses between 20 attempts add up to 37 minutes.
    Client(sys.argv[1]).consume("confirmations", "mail", send, Confirmation, attempts=20)
