package pagetest

import "testing"

func TestFill_ReplacesOnlyTheMarkedParts(t *testing.T) {
	got, err := fill("intro\n<!-- begin a -->\nold\n<!-- end a -->\nrest\n", map[string]string{"a": "new\n"})
	if want := "intro\n<!-- begin a -->\n\nnew\n\n<!-- end a -->\nrest\n"; got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestFill_RefusesMarksThatDoNotMatchTheParts(t *testing.T) {
	for name, page := range map[string]string{
		"no marks":       "intro",
		"no end":         "<!-- begin a -->",
		"the end first":  "<!-- end a --><!-- begin a -->",
		"another name":   "<!-- begin b --><!-- end b -->",
		"one more part":  "<!-- begin a --><!-- end a --><!-- begin b --><!-- end b -->",
		"the part twice": "<!-- begin a --><!-- end a --><!-- begin a --><!-- end a -->",
	} {
		if got, err := fill(page, map[string]string{"a": "new"}); err == nil {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestRow_KeepsEachCellInItsColumn(t *testing.T) {
	if got, want := Row("a|b", "", "two\nlines"), "| a\\|b | | two lines |\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
