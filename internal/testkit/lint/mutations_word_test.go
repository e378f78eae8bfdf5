package lint

// These breaks let something else than the service's own word free a key, or ask a reconciler that cannot know.
func init() {
	mutations = append(mutations, []mutation{
		{e1, "a proxy's error page frees the key", "internal/app/gateway/attempt/ending.go",
			"	case doubt == \"\":\n", "	case doubt == \"\", how == operation.NothingDone:\n",
			"gateway.TestAnErrorThatMayBeAProxysFreesNoKey", false},
		{e1, "a proxy's nothing-done counts as the reconciler's", "internal/app/gateway/reconcile/reconcile.go",
			"	case slices.Equal(ids, []string{id}):\n", "	case slices.Equal(ids, []string{id}), len(ids) == 0:\n",
			"gateway.TestARetryAsksTheReconciler", false},
		{e3, "a retry asks about the attempt of another service", "internal/app/gateway/reconcile/origin.go",
			"	return false, errOtherAddress\n", "	return false, nil\n",
			"gateway.TestARetryAsksOnlyAboutItsOwnService", false},
		{e6, "all reconcilers share their callers in the background", "internal/app/gateway/reconcile/reconcile.go",
			"	return rt.Reconciler.Address() + rt.Reconciler.URL.RequestURI()\n", "	return \"\"\n",
			"gateway.TestAHungReconcilerDelaysNoOther", false},
		{e6, "retries at a hung reconciler take all of max-operations", "internal/app/gateway/reconcile/reconcile.go",
			"max(c.MaxOperations/4/routes, 1)", "max(c.MaxOperations/routes, 1)",
			"gateway.TestRetriesAtAHungReconcilerLeaveRoomForNewRequests", false},
		{0, "clients get the secret that a reconciler echoes", "internal/app/gateway/reconcile/reconcile.go",
			"return slices.ContainsFunc(values, isIn) })", "return slices.ContainsFunc(values, isIn) && false })",
			"gateway.TestTheReconcilerGetsItsSecretAndNobodyElse", false},
		{e4, "an empty parameter avoids its route", "internal/app/routing/pattern.go",
			"	return last > 0 && p[last] == Parameter", "	return last > 9 && p[last] == Parameter",
			"settings.TestEmptyParameters", false},
	}...)
}
