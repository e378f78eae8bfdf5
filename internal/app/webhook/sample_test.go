package webhook

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func sent(t *testing.T, sender string, sample Sample) (Event, string) {
	t.Helper()
	v := verifier(sender)
	r, body, err := v.NewRequest(t.Context(), "http://a.example/in", sample, now)
	require.NoError(t, err, sender)
	event, err := v.Verify(r, body, now)
	require.NoError(t, err, "%s: %s", sender, body)
	return event, string(body)
}

func TestEachSenderHasATestEvent(t *testing.T) {
	for sender := range Senders {
		first, _ := sent(t, sender, Sample{})
		second, _ := sent(t, sender, Sample{})
		require.NotEqual(t, first.Key, second.Key, sender)
		require.False(t, first.Synchronous, sender)

		first, _ = sent(t, sender, Sample{ID: "e 1", Type: "paid"})
		second, _ = sent(t, sender, Sample{ID: "e 1", Type: "paid"})
		require.Equal(t, []string{"e 1", "paid", first.Key}, []string{first.ID, first.Type, second.Key}, sender)
	}
}

func TestAGivenBodyKeepsItsBytes(t *testing.T) {
	const given = `{ "type": "a", "id": "evt_1" }`
	for _, sender := range []string{"stripe", "github", "twilio"} {
		_, body := sent(t, sender, Sample{Body: given})
		require.Equal(t, given, body, sender)
	}
	_, body := sent(t, "stripe", Sample{ID: "evt_2", Body: given})
	require.Equal(t, `{ "type": "a", "id": "evt_2" }`, body)
}
