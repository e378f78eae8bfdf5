"""Starts one instance with boto3, which makes its own key and retries. The argument is a port on 127.0.0.1."""

import sys

import boto3
from botocore.config import Config
from botocore.parsers import ResponseParserError

ec2 = boto3.client(
    "ec2",
    endpoint_url=f"http://127.0.0.1:{sys.argv[1]}",
    region_name="eu-west-1",
    aws_access_key_id="shop",
    aws_secret_access_key="secret",
    config=Config(proxies={}),
)
try:
    ec2.run_instances(ImageId="ami-1", MinCount=1, MaxCount=1)
except ResponseParserError as error:  # the gateway's errors are no XML. The test counts the instances
    if "was sent with other credentials" not in str(error):
        raise
