from django.apps import AppConfig


class SimbaConfig(AppConfig):
    name = "simba_lease.django"
    label = "simba_lease"
