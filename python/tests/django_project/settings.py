import json
import os

import pymysql

pymysql.install_as_MySQLdb()

SECRET_KEY = "for tests"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
INSTALLED_APPS = ["simba_lease.django", "shop"]
DATABASES = {"default": json.loads(os.environ["DATABASE"])}
SIMBA = {"LEASE": 300, "RENEW": 5, "NODE": "django"} | json.loads(os.environ.get("SETTINGS", "{}"))

# Their migrations are slow.
if "HAS_USERS" in os.environ:
    INSTALLED_APPS += ["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"]
    MIDDLEWARE = [
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
    ]
