package containers_test

import (
	"testing"
	"time"

	"skep/exec/logline"
)

func TestLogs_GiveANewProcessTimeToWrite(t *testing.T) {
	e := newWorld(t).engine(t)
	id := create(t, e, request("term", "0"))
	before := time.Now()
	start(t, e, id)
	output(t, e, id, logline.Query{Stdout: true, Tail: -1})
	if age := time.Since(before); age < 100*time.Millisecond {
		t.Errorf("the log was read %v after the start", age)
	}
}
