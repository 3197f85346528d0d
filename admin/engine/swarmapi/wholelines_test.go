package swarmapi

import (
	"bytes"
	"slices"
	"testing"

	"skep/admin/engine/httpapi"
	"skep/exec/logline"
)

func TestWholeLines(t *testing.T) {
	piece, end := logline.Line{Text: bytes.Repeat([]byte("a"), httpapi.LongLine)}, logline.Line{Text: []byte("z\n")}
	other, prompt := logline.Line{Text: []byte("e\n"), Stderr: true}, logline.Line{Text: []byte("> ")}
	for _, tt := range []struct {
		in   []logline.Line
		want []int
	}{
		{[]logline.Line{piece, other, piece, end, end}, []int{2, 2*httpapi.LongLine + 2, 2}},
		{[]logline.Line{prompt, end}, []int{2, 2}},
		{[]logline.Line{piece}, []int{httpapi.LongLine}},
		{slices.Repeat([]logline.Line{piece}, maxLine/httpapi.LongLine+1), []int{maxLine, httpapi.LongLine}},
	} {
		var got []int
		for line, err := range wholeLines(func(yield func(logline.Line, error) bool) {
			for _, line := range tt.in {
				if !yield(line, nil) {
					return
				}
			}
		}) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, len(line.Text))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("lines of %v bytes, want %v", got, tt.want)
		}
	}
}
