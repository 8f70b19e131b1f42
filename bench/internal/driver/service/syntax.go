package service

import (
	"errors"
	"regexp"
	"strings"
	"unicode"
)

type protocol int

const (
	protocolGRPC protocol = iota
	protocolHTTP
	protocolRESP
)

// callSyntax is a call that has been split into its parts. They still contain placeholders.
type callSyntax struct {
	protocol protocol
	method   string   // of HTTP, or package.Service/Method
	path     string   // of HTTP
	body     string   // of HTTP or gRPC
	words    []string // of RESP
}

var (
	httpMethodPattern = regexp.MustCompile(`^[A-Z]+$`)
	// A dot may precede the method, as in ghz.
	grpcMethodPattern = regexp.MustCompile(`^/?([A-Za-z_][\w.]*)[/.](\w+)$`)
	// A word of a RESP command may be quoted, as in redis-cli.
	respWordPattern = regexp.MustCompile(`"([^"]*)"|'([^']*)'|(\S+)`)
)

func parseCall(text string) (callSyntax, error) {
	first, rest := cutWord(text)
	if first == "redis" && rest != "" {
		call := callSyntax{protocol: protocolRESP}
		for _, match := range respWordPattern.FindAllStringSubmatch(rest, -1) {
			call.words = append(call.words, match[1]+match[2]+match[3])
		}
		return call, nil
	}
	if httpMethodPattern.MatchString(first) && strings.HasPrefix(rest, "/") {
		path, body := cutWord(rest)
		return callSyntax{protocol: protocolHTTP, method: first, path: path, body: body}, nil
	}
	if match := grpcMethodPattern.FindStringSubmatch(first); match != nil {
		return callSyntax{protocol: protocolGRPC, method: match[1] + "/" + match[2], body: rest}, nil
	}
	return callSyntax{}, errors.New(
		"is not of the form 'package.Service/Method [JSON]', 'METHOD /PATH [BODY]' or 'redis COMMAND ARGUMENT...'")
}

// cutWord splits text after its first word, and trims the white space around both parts.
func cutWord(text string) (word, rest string) {
	text = strings.TrimSpace(text)
	end := strings.IndexFunc(text, unicode.IsSpace)
	if end < 0 {
		return text, ""
	}
	return text[:end], strings.TrimSpace(text[end:])
}

// isJSON reports whether text starts like a JSON object or array.
func isJSON(text string) bool {
	text = strings.TrimSpace(text)
	return strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")
}
