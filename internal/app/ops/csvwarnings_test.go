package ops_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

var ofLedger = ops.FileOptions{Create: true, AllHappened: true}

func (b *bench) planFile(file string, options ops.FileOptions) *ops.Batch {
	b.Helper()
	batch, err := ops.PlanFile(b.Context(), b.store, []byte(file), options, nil)
	require.NoError(b, err, file)
	return batch
}

func TestARowThatIsNotReadGetsAWarning(t *testing.T) {
	b, id := newBench(t), idOfPayment("k")
	verbatim := ops.FileOptions{Create: true, AllHappened: true, VerbatimKeys: true}
	for _, c := range []struct {
		file    string
		options ops.FileOptions
		want    string
	}{
		{"hapax:refund\nkey\n" + id, ofLedger, "line 1: hapax:refund is above the names"},
		{"March\n5;\"hapax:refund-7\"\ncents;key\n6;" + id, ofLedger, "line 2: hapax:refund-7 is above"},
		{"httpidem:{" + id + "}\noperation_id\nhapax:a", ofLedger, "line 1: httpidem:{"},
		{"charge-7\nkey\n" + id, ofLedger, "line 1: charge-7 is above"},
		{"billing:march\nkey\nshop:march", verbatim, "line 1: billing:march is above"},
		{"key\nhapax:refund-7\t5.00\n", ofLedger, `line 2: the key "hapax:refund-7\t5.00" has a tab`},
		{"key,operation-id\nhapax:order-1," + id, ofLedger, "line 2: the columns key and operation-id name different operations"},
		{"key,note\nhapax:a,\"big\nhapax:b,x\nhapax:c,5 inch\"\n", ofLedger, "line 2: quotes make one cell of the lines 2 to 4"},
		{"Title\nnote;key\n\";" + id + "\n\";hapax:b\n", ofLedger, "line 3: quotes make one cell of the lines 3 to 4"},
		{"key\n\"hapax:a\nhapax:b\"\n", ofLedger, "the lines 2 to 3"},
		{"key,a,b\nhapax:a,\"1\n2\",\"\nhapax:b,,\"\n", ofLedger, "the lines 3 to 4"},
		{"key,note\norder-1,\"\norder-2,\"\n", verbatim, "the lines 2 to 3"},
		{"key,outcome,note\na,happened,\"\nb,Did not happen,\"\n", ops.FileOptions{}, "the lines 2 to 3"},
	} {
		batch := b.planFile(c.file, c.options)
		require.Len(t, batch.Warnings, 1, c.file)
		require.Contains(t, batch.Warnings[0], c.want)
		require.Equal(t, 1, len(batch.Ready)+len(batch.Refused), "a warning refuses no row of %s", c.file)
	}
}

func TestACorrectFileGetsNoWarning(t *testing.T) {
	b := newBench(t)
	for _, title := range []string{"", "sep=,", "Payments", "Hapax: lost payments", "hapax: March", "ran1.csv", "2027-01-15T08:00Z", "Exported,15-Jan-2027", "Ticket,INC-12", "Operation ID"} {
		for _, cell := range []string{
			"", "a\tb", "one\ntwo", "replaces\nhapax:b", "see\nhapax:b and hapax:c", "Ann\n12b, Main Street", "[\n\"\"x\"\",\n1]",
		} {
			batch := b.planFile(title+"\nkey,note\nhapax:a\t,\""+cell+"\"\n", ofLedger)
			require.Empty(t, batch.Warnings, "%q %q", title, cell)
			require.Equal(t, []string{"hapax:a"}, keysOf(batch.Ready))
		}
	}
	id := idOfPayment("k")
	require.Empty(t, b.planFile("key,operation-id\nhttpidem:{"+id+"},"+id+"\nhapax:a,op_17\nhapax:b\n", ofLedger).Warnings)
	require.Empty(t, b.planFile("key\tcents\nhapax:a\t5\n", ofLedger).Warnings)

	var file bytes.Buffer
	require.NoError(t, ops.WriteCSV(&file, []ops.Operation{b.unknown("hapax:a\tb\nc", "")}))
	filled := strings.Replace(file.String(), "\n,,,,,", "\nhappened,,,,\"Asked the bank\nDone, see the ticket\",", 1)
	batch := b.planFile(filled, ops.FileOptions{Create: true})
	require.Len(t, batch.Ready, 1)
	require.Empty(t, batch.Warnings)
}

func TestTheColumnOperationID(t *testing.T) {
	b, id := newBench(t), idOfPayment("k")
	key := digest.RecordKey(digest.DefaultPrefix, id)
	for file, want := range map[string]string{
		"operation-id\n" + id:                       key,
		"March\ncents;operation_id\n5;" + id:        key,
		"Operation ID,key\n" + id + ",hapax:refund": "hapax:refund",

		"Hapax-Operation-Id\n" + id:                key,
		"March\ncents;hapax_operation_id\n5;" + id: key,
		"hapaxOperationId\n" + id:                  key,
		"\"Hapax Operation ID\"\n" + id:            key,
		"HTTP_HAPAX_OPERATION_ID\n" + id:           key,

		// Files that v0.11 takes.
		"Hapax-Operation-Id,key\n" + id + ",hapax:refund":          "hapax:refund",
		"Hapax-Operation-Id,operation-id\n" + id + ",hapax:refund": "hapax:refund",
		"Hapax-Operation-Id\noperation-id\n" + id:                  key,
		"Hapax-Operation-Id,hapax_operation_id,key\n,," + id:       key,
	} {
		require.Equal(t, []string{want}, keysOf(b.planFile(file, ofLedger).Ready), file)
	}
	for file, want := range map[string]string{
		"operation-id,operation_id\n":    "the column operation-id is there twice",
		"operation-id,idempotency-key\n": "remove or rename the columns caller and idempotency-key",
		"operation-id,key\n" + id + ",":  "the key is empty",
		id + "\noperation-id\n":          "line 1: a decision comes before",

		"Hapax-Operation-Id,hapaxOperationId\n": "the column hapax-operation-id is there twice",
		"Hapax-Operation-Id,idempotency-key\n":  "remove or rename the columns caller and idempotency-key",
	} {
		_, err := ops.PlanFile(t.Context(), b.store, []byte(file), ofLedger, nil)
		require.ErrorContains(t, err, want, file)
	}

	b.unknown(key, "")
	other := b.unknown(ops.Request{IdempotencyKey: "other"}.Key(), "")
	for _, name := range []string{"operation_id", "Hapax-Operation-Id"} {
		require.Equal(t, []string{key}, keysOf(b.planFile(name+",outcome,status\n"+id+",happened,201", ops.FileOptions{}).Ready))
		require.Equal(t, []string{other.Key}, keysOf(b.planFile(name+",idempotency-key,outcome,status\n"+id+",other,happened,201", ops.FileOptions{}).Ready))
	}
}
