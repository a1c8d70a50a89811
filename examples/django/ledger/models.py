from django.db import models

from simba_lease.django import TokenField


class Account(models.Model):
    name = models.CharField(primary_key=True, max_length=50)
    balance = models.IntegerField(default=0)
    fencing_token = TokenField()


class Statement(models.Model):
    planned = models.DateTimeField()
    started = models.DateTimeField(auto_now_add=True)
    sent = models.DateTimeField(null=True)
