#!/bin/sh
# Neither starts nor stops a service.
exit 0
