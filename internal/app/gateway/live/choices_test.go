package live

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// chunks returns an event of a chat completion for each list of choices.
func chunks(lists ...string) (stream string) {
	for _, list := range lists {
		stream += `data: {"id": "a", "choices": [` + list + `], "usage": {"index": 7}}` + "\r\n\r\n"
	}
	return stream
}

const (
	firstGoesOn  = `{"index": 0, "delta": {"content": "a"}, "finish_reason": null}`
	firstStops   = `{"finish_reason": "stop", "message": {"index": 3, "a": [1, 2]}, "index": 0}`
	secondGoesOn = `{"index": 1, "delta": {"content": "b"}}`
	secondStops  = `{"index": 1, "finish_reason": "length"}`
)

func TestAStreamIsWholeWhenEachOfItsChoicesHasFinished(t *testing.T) {
	for stream, want := range map[string]error{
		chunks(firstGoesOn, firstStops):                                       nil,
		chunks(firstGoesOn, firstStops, ""):                                   nil,
		chunks(firstStops, firstGoesOn) + "data: [DONE]\n\n":                  nil,
		chunks(firstGoesOn, secondGoesOn, secondStops, firstStops):            nil,
		chunks(firstGoesOn+","+secondGoesOn, firstStops+","+secondStops):      nil,
		chunks(`{}`, `{"text": "`+longText+`", "finish_reason":"eos_token"}`): nil,

		chunks(firstGoesOn): ErrNoEnd,
		chunks(""):          ErrNoEnd,
		chunks(firstGoesOn, secondGoesOn, firstStops):                  ErrNoEnd,
		chunks(firstStops, firstGoesOn):                                ErrNoEnd,
		chunks(firstStops, firstStops):                                 ErrNoEnd,
		chunks(firstStops, secondGoesOn):                               ErrNoEnd,
		chunks(`{},{}`, `{"finish_reason": "stop"}`):                   ErrNoEnd,
		chunks(`{"finish_reason": ""}`, `{"finish_reason": "null"}`):   ErrNoEnd,
		chunks(firstStops, `{"index": 1024}`):                          ErrNoEnd,
		chunks(firstStops, `{"index": "b"}`):                           ErrNoEnd,
		chunks(firstGoesOn) + `data: {"choices": [` + firstStops + `]`: ErrNoEnd,
		chunks(firstStops) + `data: {"id": "a", "cho`:                  ErrNoEnd,
		chunks(`{"delta": {"finish_reason": "stop"}}`):                 ErrNoEnd,
		chunks(`{"text": "\",\"finish_reason\":\"stop\"}"}`):           ErrNoEnd,
		`data: {"a": {"choices": [` + firstStops + `]}}`:               ErrNoEnd,
		`data: {"choices": [], "others": [` + firstStops + `]}`:        ErrNoEnd,
		`: {"choices": [` + firstStops + `]}`:                          ErrNoEnd,

		chunks(firstGoesOn, `{"finish_reason": "error"}`):             ErrErrorEvent,
		chunks(firstStops, `{"index": 1, "finish_reason": "abort"}`):  ErrErrorEvent,
		chunks(firstStops) + `data: {"error": {"message": "failed"}}`: ErrErrorEvent,
	} {
		require.Equal(t, want, endOf(t, stream, Endings{Formats: []Format{Formats["openai"]}}), "%.300s", stream)
	}
}

func TestOnlyOpenAIHasChoices(t *testing.T) {
	require.Equal(t, ErrNoEnd, endOf(t, chunks(firstStops), Endings{Formats: []Format{Formats["anthropic"], Formats["ollama"]}}))
}

func TestAFinishReasonNeedsTheNormalEndOfTheResponse(t *testing.T) {
	broken := errors.New("reset")
	body := io.NopCloser(io.MultiReader(strings.NewReader(chunks(firstStops)), iotest.ErrReader(broken)))
	_, err := io.ReadAll(RequireEnd(body, -1, allEndings))
	require.Equal(t, broken, err)
}
