"""Divides twenty customers into four partitions, and shares those among all processes."""

import simba_lease as simba

client = simba.Client()  # reads SIMBA_URL


def bill(partition: simba.Partition) -> None:
    customers = [customer for customer in range(20) if partition.holds(customer)]
    while True:
        print(f"billing {customers} with token {partition.token}")
        partition.term.sleep(2)  # raises Lost when the partition moves


client.join("billing", 4, bill)
client.run()
