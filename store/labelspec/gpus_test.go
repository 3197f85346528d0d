package labelspec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/store/labelspec"
)

func TestApply_ReadsGPUsAsDockerRunDoes(t *testing.T) {
	for value, want := range map[string]string{
		"all":                            "[{ -1 [] [] map[]}]",
		"2,capabilities=compute,utility": "[{ 2 [] [[compute utility]] map[]}]",
		"driver=amd":                     "[{amd 1 [] [] map[]}]",
		`"device=0,GPU-a",driver=nvidia`: "[{nvidia 0 [0 GPU-a] [] map[]}]",
		"device=a.com/b=c,a.com/b=d":     "[{ 0 [a.com/b=c a.com/b=d] [] map[]}]",
		`["1", "device=a.com/b=c"]`:      "[{ 1 [] [] map[]} { 0 [a.com/b=c] [] map[]}]",
		"0":                              "[] <nil>",
		"some":                           `"some" is not valid: want all, a count`,
		"1,2":                            "is not valid",
		"colour=red":                     "is not valid",
		"1,device=0":                     "specify either a count or device IDs",
	} {
		var h container.HostConfig
		err := labelspec.Apply(map[string]string{labelspec.GPUs: value}, &container.Config{}, &h)
		if got := fmt.Sprint(h.DeviceRequests, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}
