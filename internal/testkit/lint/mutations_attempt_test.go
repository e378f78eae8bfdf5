package lint

// These breaks leave an unknown outcome although nothing was sent, or refuse a webhook in a restart.
func init() {
	mutations = append(mutations, []mutation{
		{0, "a delivery claims before it connects", "internal/app/gateway/attempt/attempt.go",
			"connectFirst := a.Client == nil &&", "connectFirst := false &&",
			"gateway.TestADeliveryConnectsBeforeItClaims", false},
		{e6, "a service that refuses one stream counts as unreachable", "internal/app/gateway/upstream/once.go",
			"				kind = ErrNotBegun\n", "				kind = ErrUnreachable\n",
			"upstream.TestHTTP2RepeatsOnlyWhatTheServiceHasDeclined", false},
		{0, "a stop closes the port while a delivery runs", "internal/app/gateway/stop.go",
			"		s.takeEvents(deadline.Add(-crossingTime))", "		s.closePorts()\n		s.takeEvents(deadline.Add(-crossingTime))",
			"e2e/core.TestASlowDeliveryKeepsNoWebhookOutDuringARestart", false},
	}...)
}
