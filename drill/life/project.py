"""The files that a user would write: application, virtual environment, passphrase and description."""

import importlib.util
import json
import shutil
import venv
from pathlib import Path

from .model.facts import Version

NAME = "drill"
DESCRIPTION = "drill.toml"
PASSPHRASE = "passphrase"
ARCHIVE = f'[backups]\nto = "archive"\npassphrase_file = "{PASSPHRASE}"\n'

# Each release copies the whole environment, so it has only the modules that the application imports.
_MODULES = ("smrcloud", "greenlet", "google", "typing_extensions")
_MODULES_FOR_TYPES = ("pydantic", "pydantic_core", "annotated_types", "typing_inspection")

_CRASH, _BYZANTINE, _CORES = 'against = "crash"', 'against = "byzantine"', 'trusted_hardware = "software"'
_WISHES = {"paxos": _CRASH, "mencius": _CRASH, "pbft": _BYZANTINE, "minbft": _CORES, "ebawa": _CORES}


def create(folder: Path) -> None:
    shutil.copy(Path(__file__).parent.parent / "application.py", folder)
    write_passphrase(folder)
    venv.create(folder / "venv", symlinks=True)
    _install(folder, _MODULES)


def write_passphrase(folder: Path) -> None:
    (folder / PASSPHRASE).touch(0o600)
    (folder / PASSPHRASE).write_text("the passphrase of the drill\n")


def create_for_node(folder: Path, tool: str) -> None:
    sdk = Path(__file__).parents[2] / "sdk/typescript"
    shutil.copy(sdk / ".build/js/sdk/typescript/tools" / tool, folder)
    (folder / "package.json").write_text('{"type": "module", "dependencies": {"smrcloud": "*"}}')
    (folder / "node_modules").mkdir()
    (folder / "node_modules/smrcloud").symlink_to(sdk)


def _install(folder: Path, modules: tuple[str, ...]) -> None:
    [site] = folder.glob("venv/lib/*/site-packages")
    for link in filter(Path.is_symlink, list(site.iterdir())):
        link.unlink()
    for module in modules:
        spec = importlib.util.find_spec(module)
        assert spec, f"sdk/python/build installs {module}"
        source = Path(next(iter(spec.submodule_search_locations or [str(spec.origin)])))
        (site / source.name).symlink_to(source)


def describe(folder: Path, version: Version, protocol: str, sections: str, *, is_offered: bool) -> None:
    _install(folder, _MODULES + (_MODULES_FOR_TYPES if version.fields else ()))
    command = ["venv/bin/python", "application.py", *map(str, version)]
    describe_command(folder, command, protocol, is_offered=is_offered)
    with (folder / DESCRIPTION).open("a") as description:
        description.write(sections)


def describe_command(folder: Path, command: list[str], protocol: str, *, is_offered: bool = False) -> None:
    """An offer fuzzes each program, and chooses the distance of checkpoints and the cache itself."""
    # The cache has room for two full pages, so the steps meet evicted ones.
    own = "" if is_offered else '\ncheckpoint_slots = 16\ncache_bytes = "8 KiB"'
    settings = 'idempotency_ms = "7 d"\ncommand_ms = 1000' + own
    application, fuzz = f"command = {json.dumps(command)}", "required" if is_offered else "off"
    describe_application(folder, application, protocol, settings=settings, fuzz=fuzz)


def describe_application(
    folder: Path, application: str, protocol: str, *, settings: str = "", fuzz: str = "off"
) -> None:
    (folder / DESCRIPTION).write_text(f"""\
name = "{NAME}"

[application]
{application}
fuzz = "{fuzz}"

[wish]
faults = 1
{_WISHES[protocol]}

[protocol]
name = "{protocol}"

[settings]
{settings}
""")
