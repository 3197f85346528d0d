package cli

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/admin/config"
)

// limitPEMFiles makes the options that name a PEM file refuse a huge one. Docker's read all of it into memory.
func limitPEMFiles(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "pem-file":
			f.Value = limitedFile{f.Value, func(path string) string { return path }}
		case "external-ca":
			f.Value = limitedFile{f.Value, caCertOf}
		}
	})
}

// limitedFile is an option's value that checks the size of a file before it is read.
type limitedFile struct {
	pflag.Value
	pathIn func(value string) string
}

func (l limitedFile) Set(value string) error {
	path := l.pathIn(value)
	info, err := os.Stat(path)
	if isEndless := err == nil && info.Mode()&os.ModeDevice != 0 && path != "/dev/stdin"; isEndless || err == nil && info.Size() > config.MaxSize {
		return fmt.Errorf("%s is not a PEM file of at most %d bytes", path, config.MaxSize)
	}
	return l.Value.Set(value) // which reports a missing file
}

// caCertOf returns the path in an --external-ca option, or "".
func caCertOf(option string) string {
	for field := range strings.SplitSeq(option, ",") {
		if key, path, _ := strings.Cut(strings.Trim(field, `"`), "="); strings.EqualFold(key, "cacert") {
			return path
		}
	}
	return ""
}
