#!/bin/sh
# The page of blog, which shows its folders. The query may name a step that writes to one.
case ${QUERY_STRING:-} in
upload) mktemp /theme/upload-XXXXXX >/dev/null ;;
customise) echo custom >/theme/style ;;
esac
printf 'Content-Type: text/plain\r\n\r\nlayout=%s style=%s uploads=%s dist=%s' \
	"$(cat /theme/layout)" "$(cat /theme/style)" "$(find /theme -name 'upload-*' | wc -l)" "$(cat /dist/bundle)"
