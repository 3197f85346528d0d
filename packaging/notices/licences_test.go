package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestIdentify_TakesOnlyAcceptedLicences(t *testing.T) {
	read := func(path string) text {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return text{"LICENSE", content}
	}
	apache, notice := read("../../LICENSE"), text{"NOTICE", []byte("Made by bees.")}
	if got, err := identify([]text{apache, notice}); got != "Apache-2.0" {
		t.Errorf("got %q, %v; want Apache-2.0", got, err)
	}
	for want, texts := range map[string][]text{
		"no licence file":                    {notice},
		"hive/COPYING is an unknown licence": {apache, {"hive/COPYING", []byte("Only bees may use this.")}},
		"LICENSE is GPL-3.0":                 {read("/usr/share/common-licenses/GPL-3")},
	} {
		if _, err := identify(texts); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v; want %q", err, want)
		}
	}
}
