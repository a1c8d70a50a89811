from conftest import TIMEOUT


def test_a_child_works_if_the_parent_has_not_used_the_file_and_is_told_why_otherwise(script):
    process = script("""
        client = simba.Client(lease=300)

        def in_a_child():
            if os.fork() == 0:
                try:
                    with client.lock(name):
                        print("locked")
                except simba.StoreDown as error:
                    print(error)
                sys.exit()
            os.wait()

        in_a_child()
        client.ready(120)
        in_a_child()
    """)
    first, second = process.communicate(timeout=TIMEOUT)[0].splitlines()
    assert first == "locked" and "only after the fork" in second
