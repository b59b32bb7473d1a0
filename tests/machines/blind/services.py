"""PostgreSQL, MariaDB and nginx with their stock agents. The databases lie on a shared disk, as in the tutorial."""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.lab.stacks import VIRTUAL_IP

DEVICE, MOUNT_POINT = "/dev/sdb", "/var/lib/data"
PGDATA, DATADIR = f"{MOUNT_POINT}/pg", f"{MOUNT_POINT}/mysql"
_PG_BIN = max(Path("/usr/lib/postgresql").glob("*/bin"), default="")
_OPERATIONS = "op monitor interval=10s timeout=20s op start timeout=30s op stop timeout=30s"
_VIP = f"primitive vip ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 {_OPERATIONS}\n"
_DATA = (
    f"primitive data ocf:heartbeat:Filesystem params device={DEVICE} directory={MOUNT_POINT} fstype=ext4"
    f" force_unmount=safe {_OPERATIONS}\n"
)
MY_CNF = "[mysqld]\ninnodb_log_file_size=8M\ninnodb_buffer_pool_size=16M\ninnodb_use_native_aio=0\nlog_error=/var/log/mysql/error.log\n"
BOOT_SCRIPT = f"""mkdir -p {MOUNT_POINT}
install -d -o postgres -g postgres -m 2775 /run/postgresql
install -d -o mysql -g mysql /run/mysqld /var/log/mysql"""


class Service(msgspec.Struct, frozen=True):
    name: str  # The ID of its primitive.
    resources: str  # The configuration for the crm shell.
    initialization: str = ""  # This script creates the data, while the shared disk is mounted.


POSTGRES = Service(
    "postgres",
    f"{_DATA}{_VIP}primitive postgres ocf:heartbeat:pgsql params pgctl={_PG_BIN}/pg_ctl psql={_PG_BIN}/psql"
    f" pgdata={PGDATA} logfile=/var/log/postgres.log {_OPERATIONS}\ngroup service data postgres vip\n",
    f"install -d -o postgres {PGDATA}; runuser -u postgres -- {_PG_BIN}/initdb --no-sync {PGDATA}",
)
MARIADB = Service(
    "mariadb",
    f"{_DATA}{_VIP}primitive mariadb ocf:heartbeat:mysql params binary=/usr/sbin/mariadbd config=/etc/my.cnf"
    f" datadir={DATADIR} pid=/run/mysqld/mysqld.pid socket=/run/mysqld/mysqld.sock log=/var/log/mysql/error.log"
    f" {_OPERATIONS}\ngroup service data mariadb vip\n",
    f"mariadb-install-db --defaults-file=/etc/my.cnf --user=mysql --datadir={DATADIR}",
)
NGINX = Service("nginx", f"{_VIP}primitive nginx ocf:heartbeat:nginx {_OPERATIONS}\ngroup service vip nginx\n")
