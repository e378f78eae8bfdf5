package settings

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The chart warns of a setting that Helm has read as a boolean or a number, unless its lists have that setting.
func TestTheChartKnowsEachSwitchAndNumber(t *testing.T) {
	template, err := os.ReadFile("../../../../deploy/helm/hapax/templates/gateway/_config.tpl")
	require.NoError(t, err)
	list := func(name string) *regexp.Regexp {
		found := regexp.MustCompile(`\$` + name + ` := "(.*)"`).FindSubmatch(template)
		require.NotNil(t, found, name)
		return regexp.MustCompile(string(found[1]))
	}
	switches, numbers := list("switches"), list("numbers")
	for _, s := range Flags() {
		if s.Switch {
			require.Regexp(t, switches, s.Name, "add the setting to $switches in the chart")
		}
		example, _, _ := strings.Cut(examples[s.Name], ";")
		if _, err := strconv.Atoi(example); err == nil {
			require.Regexp(t, numbers, s.Name, "add the setting to $numbers in the chart")
		}
	}
}
