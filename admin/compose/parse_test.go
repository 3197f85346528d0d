package compose

import (
	"reflect"
	"testing"

	"github.com/docker/cli/cli/compose/loader"
)

func TestParse_GivesWhatTheLoadersParserGives(t *testing.T) {
	for _, text := range []string{
		`{a: [1, 0x10, 1.5, "1", yes, true, ~, "", 80:80, !!str 1, !!binary aGk=], c: {}, d: }`,
		"a: &a {x: 1, y: 1}\nb: &b {<<: *a, y: 2, z: 2}\nc: {z: 3, <<: [*b, {x: 4, w: 4}]}\nd: [*a, &s text, *s]\n\"<<\": 1",
		"\ufeffa: |\r\n  one\r\n  two\r\n---\r\nb: 1",
		"", "- a", "a: 1\na: 2", "a: &a [*a]", "a: {<<: 1}", "a: *b", "a: [",
	} {
		want, refused := loader.ParseYAML([]byte(text))
		d, err := parser{budget: &budget{}}.parse([]byte(text))
		got := d.tree
		if (err == nil) != (refused == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q:\n got %#v, %v\nwant %#v, %v", text, got, err, want, refused)
		}
	}
}
