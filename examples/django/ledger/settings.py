import os
from pathlib import Path

import dj_database_url

BASE_DIR = Path(__file__).resolve().parent.parent

SECRET_KEY = os.environ.get("SECRET_KEY", "only for this example")
ALLOWED_HOSTS = ["localhost", "127.0.0.1"]
ROOT_URLCONF = "ledger.views"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
TIME_ZONE = "UTC"

INSTALLED_APPS = ["simba_lease.django", "ledger"]
MIDDLEWARE = ["ledger.views.TryAgain"]

# Simba keeps its leases there too, or in db.sqlite3.simba beside it.
DATABASES = {"default": dj_database_url.config(default=f"sqlite:///{BASE_DIR / 'db.sqlite3'}?timeout=30")}

# Optional. ENV lets environment variables such as SIMBA_NAMESPACE configure the client.
# A running job has GRACE seconds to finish when `simba_jobs` stops.
SIMBA = {"ENV": True, "GRACE": 60}

LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["console"], "level": "WARNING"},
}
