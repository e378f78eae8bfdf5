package lint

func init() {
	mutations = append(mutations, []mutation{
		{e7, "a fingerprint loses the field beside an embedded marshaler", "internal/clientkit/digest/lossless.go",
			"in.walkPromoted(v, marshaler, p)", "", "digest.TestWhatJSONHidesStillCounts", false},
		{e1, "a response that Go's error handler has made frees the key", "httpidem/own.go",
			"(o.running.failed.Load() || o.out.recovered)", "o.out.recovered", "httpidem/frameworks/echoidem.TestSituationsOfEcho", false},
	}...)
}
