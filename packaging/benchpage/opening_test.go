package main

import (
	"os"
	"strings"
	"testing"
)

func TestOpening_OfThePageIsThatOfItsTables(t *testing.T) {
	page, err := os.ReadFile("../../docs/performance.md")
	if err != nil {
		t.Fatal(err)
	}
	want, err := opening(string(page))
	if err != nil || !strings.Contains(string(page), want+"\n## ") {
		t.Errorf("%v; the page does not open with%s", err, want)
	}
}
