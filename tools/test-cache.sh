#!/bin/sh
# Prints the directory in which the tests keep what they install. Delete it to install everything again.
echo "${XDG_CACHE_HOME:-$HOME/.cache}/hapax-tests"
