// Package checks runs the checks that pytest selects. clients/check_program.py describes the
// protocol.
package checks

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

const (
	WaitTimeout  = 60 * time.Second
	checkTimeout = 180 * time.Second
)

var (
	Bootstrap    string
	Compressions = []string{"none", "gzip", "snappy", "lz4", "zstd"}
	runID        = fmt.Sprintf("%x", time.Now().UnixNano())
	commands     = bufio.NewScanner(os.Stdin)
	nameCounter  int
)

// StartSuite parses the command line and prints the version of the client library.
func StartSuite(title, module string) {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: PROGRAM BOOTSTRAP")
		os.Exit(2)
	}
	Bootstrap = os.Args[1]
	version := "?"
	if built, ok := debug.ReadBuildInfo(); ok {
		for _, dependency := range built.Deps {
			if dependency.Path == module {
				version = strings.TrimPrefix(dependency.Version, "v")
			}
		}
	}
	fmt.Printf("# %s %s\n", title, version)
}

type mismatch string

// RunCheck runs one check with a context that has a deadline. The check fails if body panics.
func RunCheck(what string, body func(ctx context.Context)) {
	fmt.Println("check", what)
	if !commands.Scan() || commands.Text() != "run" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	defer func() {
		failure := recover()
		if failure == nil {
			fmt.Println("ok")
			return
		}
		fmt.Println("FAIL", strings.ReplaceAll(fmt.Sprint(failure), "\n", " "))
	}()
	body(ctx)
}

// Sorted iterates over a map by key, because the checks must be offered in a fixed order.
func Sorted[V any](cases map[string]V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, key := range slices.Sorted(maps.Keys(cases)) {
			if !yield(key, cases[key]) {
				return
			}
		}
	}
}

func Expect(what string, expected, actual any) {
	if !reflect.DeepEqual(expected, actual) {
		panic(mismatch(fmt.Sprintf("%s: expected %s, got %s", what, formatValue(expected),
			formatValue(actual))))
	}
}

func formatValue(value any) string {
	text := fmt.Sprintf("%+v", value)
	if len(text) > 200 {
		return text[:200] + "..."
	}
	return text
}

func ExpectNoError(err error) {
	if err != nil {
		panic(err)
	}
}

// Must returns value, or fails the current check if err is not nil.
func Must[T any](value T, err error) T {
	ExpectNoError(err)
	return value
}

// ExpectErrorCode fails the check unless the error text starts with the given Kafka error name.
func ExpectErrorCode(name string, err error) {
	if err == nil {
		panic(mismatch("expected " + name + ", but the call succeeded"))
	}
	if !strings.HasPrefix(err.Error(), name) {
		panic(mismatch("expected " + name + ", got " + err.Error()))
	}
}

func Eventually(what string, condition func() bool) {
	for deadline := time.Now().Add(WaitTimeout); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic(mismatch(fmt.Sprintf("timed out after %s waiting until: %s", WaitTimeout, what)))
		}
	}
}

// UniqueName returns a topic or group name that is unique across runs.
func UniqueName(client, hint string) string {
	nameCounter++
	return fmt.Sprintf("%s-%s-%s-%d", client, runID, hint, nameCounter)
}

// RandomBytes returns incompressible pseudorandom bytes that are the same in every run.
func RandomBytes(length int) []byte {
	bytes := make([]byte, length)
	rand.New(rand.NewSource(42)).Read(bytes)
	return bytes
}

// ExpectErrorIs fails the check unless err is or wraps the expected error.
func ExpectErrorIs(expected, err error) {
	if err == nil {
		panic(mismatch("expected " + expected.Error() + ", but the call succeeded"))
	}
	if !errors.Is(err, expected) {
		panic(mismatch("expected " + expected.Error() + ", got " + err.Error()))
	}
}
