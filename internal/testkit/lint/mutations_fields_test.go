package lint

// These break the settings for an API whose clients cannot change.
func init() {
	mutations = append(mutations, []mutation{
		{e4, "a compressed body hides its optional key", "internal/app/gateway/fields/fields.go",
			"return nil, errCompressed", "return nil, ErrMissing",
			"gateway.TestOnlyARequestWithoutItsOptionalKeyPasses", false},
		{e2, "a new compare-except needs no confirmation", "internal/app/routing/layout.go",
			"	maps.Copy(either, after.Naming)\n", "",
			"settings.TestWhichChangeOfFieldsNeedsAConfirmation", false},
	}...)
}
