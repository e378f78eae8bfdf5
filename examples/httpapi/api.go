package main

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"log"
	"net/http"
	"sync"

	"github.com/hapaxkv/hapax/httpidem"
)

// newAPI returns the handler of all requests. Authentication is outside, so that a refused
// request does not use up a key. Inside, each payment is made once.
func newAPI(records httpidem.Backend, b *bank) (http.Handler, error) {
	once, err := httpidem.New(records, httpidem.Config{
		Scope: func(r *http.Request) (string, error) { return account(r), nil },
		Observe: func(_ *http.Request, e httpidem.Event) {
			if e.Err != nil {
				log.Printf("operation %s: %v: %v", e.ID, e.Outcome, e.Err)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /payments", once(http.HandlerFunc(b.pay)))
	mux.HandleFunc("GET /payments", b.list)
	return authenticate(mux), nil
}

// passwords takes the place of your user database.
var passwords = map[string]string{"alice": "secret", "bob": "hidden"}

type accountKey struct{}

// authenticate refuses requests without a valid name and password.
func authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, password, _ := r.BasicAuth()
		want, known := passwords[name]
		if !known || subtle.ConstantTimeCompare([]byte(password), []byte(want)) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="payments"`)
			http.Error(w, "who are you?", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), accountKey{}, name)))
	})
}

// account returns the authenticated caller of r.
func account(r *http.Request) string {
	name, _ := r.Context().Value(accountKey{}).(string)
	return name
}

type payment struct {
	Number int    `json:"number"`
	From   string `json:"from"`
	To     string `json:"to"`
	Cents  int64  `json:"cents"`
}

// bank takes the place of your database. It does not recognise repeated requests.
type bank struct {
	mu       sync.Mutex
	payments []payment
}

func (b *bank) pay(w http.ResponseWriter, r *http.Request) {
	var p payment
	if err := json.NewDecoder(r.Body).Decode(&p); err != nil || p.To == "" || p.Cents <= 0 {
		http.Error(w, `a payment is {"to": "name", "cents": 1}`, http.StatusBadRequest)
		return
	}
	b.mu.Lock()
	p.Number, p.From = len(b.payments)+1, account(r)
	b.payments = append(b.payments, p)
	b.mu.Unlock()
	answer(w, http.StatusCreated, p)
}

func (b *bank) list(w http.ResponseWriter, r *http.Request) {
	mine := []payment{}
	b.mu.Lock()
	for _, p := range b.payments {
		if p.From == account(r) {
			mine = append(mine, p)
		}
	}
	b.mu.Unlock()
	answer(w, http.StatusOK, mine)
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // an error means that the client has disconnected
}
