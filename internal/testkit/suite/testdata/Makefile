.PHONY: good bad
good:
	go test $(TEST_JSON) -vet=off ./good

bad:
	go test $(TEST_JSON) -vet=off ./bad ./broken

# pytest.xml and node.xml are what these programs wrote for a few small tests.
pytest node:
	cp $@.xml $(TEST_REPORT)

no-node:
	echo 'clients/js: skipped test, because Node 20.12 is not installed' >&2

dies:
	printf 'no room'; exit 1

half-report:
	echo '<testsuites>' >$(TEST_REPORT)
