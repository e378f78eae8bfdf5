package redisversion

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{"7.2.4": "7.2.4", "8.4": "8.4.0", "8.10.255": "8.10.255"} {
		v, err := Parse(text)
		require.NoError(t, err)
		require.Equal(t, want, v.String())
	}
	for _, text := range []string{"", "8", "8.", "0.0", "8.4.0.1", "8.256", "v8.4", "8.-4", "+8.4", "8.4\r\nrole:slave"} {
		_, err := Parse(text)
		require.ErrorContains(t, err, "such as 7.2.4", text)
	}
}
