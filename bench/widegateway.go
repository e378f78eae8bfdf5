package main

func wideGatewayRows(o options) []contest { return nil }
