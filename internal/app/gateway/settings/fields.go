package settings

import (
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/webhook"
)

// requestFields reads a selector whose fields may be in these places. forms names them for an error.
func requestFields(text, forms string, places ...webhook.Place) (webhook.Source, error) {
	source, err := webhook.ParseSource(text)
	padded := slices.ContainsFunc(source, func(f webhook.Field) bool { return f.Name != strings.TrimSpace(f.Name) })
	if err != nil || padded || !source.Only(places...) {
		return nil, must(false, "%s", forms)
	}
	_, err = plainText(text)
	return source, err
}

func keyFields(text string) (webhook.Source, error) {
	source, err := requestFields(text, "body:FIELD, form:FIELD, query:NAME, header:NAME or digest, such as body:requestId",
		webhook.InBody, webhook.InForm, webhook.InQuery, webhook.InHeader, webhook.Digest)
	for i, f := range source {
		if f.Place == webhook.InHeader && err == nil {
			source[i].Name, err = headerName(f.Name)
		}
	}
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
		more, err := requestFields(text, "body:FIELD, form:FIELD or query:NAME, such as body:sentAt. For headers, see compare-headers",
			webhook.InBody, webhook.InForm, webhook.InQuery)
		all := append(*set, more...)
		slices.SortFunc(all, func(a, b webhook.Field) int { return strings.Compare(a.String(), b.String()) })
		*set = slices.Compact(all)
		return err
	}}
}
