package engine

import (
	"bytes"
	"slices"
	"testing"

	"skep/appliance/base"
)

func TestWholeLines(t *testing.T) {
	piece, end := base.LogLine{Text: bytes.Repeat([]byte("a"), longLine)}, base.LogLine{Text: []byte("z\n")}
	other, prompt := base.LogLine{Text: []byte("e\n"), Stderr: true}, base.LogLine{Text: []byte("> ")}
	for _, tt := range []struct {
		in   []base.LogLine
		want []int
	}{
		{[]base.LogLine{piece, other, piece, end, end}, []int{2, 2*longLine + 2, 2}},
		{[]base.LogLine{prompt, end}, []int{2, 2}},
		{[]base.LogLine{piece}, []int{longLine}},
		{slices.Repeat([]base.LogLine{piece}, maxLine/longLine+1), []int{maxLine, longLine}},
	} {
		var got []int
		for line, err := range wholeLines(func(yield func(base.LogLine, error) bool) {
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
