<?xml version="1.0" encoding="utf-8"?><testsuites name="pytest tests"><testsuite name="pytest" errors="1" failures="1" skipped="2" tests="5">
<testcase classname="" name="test_b"><skipped message="collection skipped">('test_b.py', 2, 'Skipped: celery is not installed')</skipped></testcase>
<testcase classname="test_a" name="test_passes" />
<testcase classname="test_a" name="test_fails"><failure message="assert False">E   assert False</failure></testcase>
<testcase classname="test_a" name="test_errs"><error message="failed on setup with &quot;OSError&quot;">E   OSError</error></testcase>
<testcase classname="test_a" name="test_skips"><skipped type="pytest.skip" message="flask is not installed">test_a.py:7: flask is not installed</skipped></testcase></testsuite></testsuites>
