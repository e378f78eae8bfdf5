package main

func wideServerRows(o options) []contest { return nil }
