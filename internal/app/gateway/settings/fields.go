package settings

import (
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// requestFields reads a selector of key-from or compare-except.
func requestFields(text string) (webhook.Source, error) {
	source, err := webhook.ParseSource(text)
	padded := slices.ContainsFunc(source, func(f webhook.Field) bool { return f.Name != strings.TrimSpace(f.Name) })
	if err != nil || padded || !source.Only(webhook.InBody, webhook.InForm, webhook.InQuery) {
		return nil, must(false, "body:FIELD, form:FIELD or query:NAME, such as body:requestId. For headers, see key-header and compare-headers")
	}
	_, err = plainText(text)
	return source, err
}

func keyFields(text string) (webhook.Source, error) {
	source, err := requestFields(text)
	if err != nil {
		return nil, err
	}
	several := slices.ContainsFunc(source, func(f webhook.Field) bool {
		return slices.Contains(strings.Split(f.Name, "."), "*") || strings.Contains(f.Name, ",")
	})
	return source, must(!several, "one field, without * or a comma. Write alternatives as body:id|form:id")
}

// fieldSet keeps its fields sorted, so that another order in the file needs no confirmation.
func fieldSet(set *[]webhook.Field) value {
	return value{List: true, set: func(text string) error {
		more, err := requestFields(text)
		all := append(*set, more...)
		slices.SortFunc(all, func(a, b webhook.Field) int { return strings.Compare(a.String(), b.String()) })
		*set = slices.Compact(all)
		return err
	}}
}
