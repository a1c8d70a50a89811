from django.apps.registry import Apps
from django.db import migrations, models

import simba_lease.django


def open_accounts(apps: Apps, editor: object) -> None:
    for name in "ada", "bob":
        apps.get_model("ledger", "Account").objects.create(name=name)


class Migration(migrations.Migration):
    initial = True

    operations = (
        migrations.CreateModel(
            "Account",
            [
                ("name", models.CharField(max_length=50, primary_key=True, serialize=False)),
                ("balance", models.IntegerField(default=0)),
                ("fencing_token", simba_lease.django.TokenField()),
            ],
        ),
        migrations.CreateModel(
            "Statement",
            [
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("planned", models.DateTimeField()),
                ("started", models.DateTimeField(auto_now_add=True)),
                ("sent", models.DateTimeField(null=True)),
            ],
        ),
        migrations.RunPython(open_accounts, migrations.RunPython.noop),
    )
