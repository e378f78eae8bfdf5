//go:build !linux

package load

import "errors"

func run(*Plan) ([]Result, error) {
	return nil, errors.New("the load generator needs epoll: run it on Linux")
}

func runOpen(*OpenPlan) (Result, error) {
	_, err := run(nil)
	return Result{}, err
}
