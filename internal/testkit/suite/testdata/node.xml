<?xml version="1.0" encoding="utf-8"?>
<testsuites>
	<testcase name="passes &lt;&amp;&amp;quot;> " classname="test"/>
	<testsuite name="suite" disabled="0" errors="0" tests="2" failures="1" skipped="0">
		<testcase name="inner passes" classname="test"/>
		<testcase name="inner fails" classname="test" failure="no">
			<failure type="testCodeFailure" message="no">
Error [ERR_TEST_FAILURE]: no
    at async Promise.all (index 0) {
  code: 'ERR_TEST_FAILURE',
  failureType: 'testCodeFailure',
  cause: 'no'
}
			</failure>
		</testcase>
	</testsuite>
	<testcase name="skips" classname="test">
		<skipped type="skipped" message="redis-py is not installed"/>
	</testcase>
</testsuites>
