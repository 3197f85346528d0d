package record_test

import (
	"encoding/json"
	"testing"

	"skep/exec/containers/record"
)

func TestHasGrace_NotForTheDefaultThatThePreviousReleaseStored(t *testing.T) {
	for stored, want := range map[string]bool{
		`{}`:                                  false,
		`{"Extra":{"StopGrace":10000000000}}`: false,
		`{"Extra":{"StopGrace":30000000000}}`: true,
		`{"Config":{"StopTimeout":10}}`:       true,
		`{"Extra":{"StopGrace":10000000000},"IsGraceChosen":true}`: true,
	} {
		var r record.Container
		if err := json.Unmarshal([]byte(stored), &r); err != nil || r.HasGrace() != want {
			t.Errorf("%s: got %t, %v", stored, r.HasGrace(), err)
		}
	}
}
