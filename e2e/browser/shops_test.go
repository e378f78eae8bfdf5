package browser

// These programs surround the views of docs/forms.md. Their carts are in cookies, and their arguments are a port and
// the URL of the bank.

const anyShop = `
import secrets, sys, types, urllib.error, urllib.request

port, bank = sys.argv[1:]
orders = {}
find_order = orders.__getitem__

class Declined(Exception):
    pass

def charge(cart, card):
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{bank}/charge?card={card}") as answer:
            order = types.SimpleNamespace(id=secrets.token_hex(), number=int(answer.read()), cart_key=cart["key"])
    except urllib.error.HTTPError:
        raise Declined
    orders[order.id] = order
    return order

def templates(csrf):
    return {
        "checkout.html": """{% if declined %}Declined{% endif %}
            <form method="post" action="/checkout">""" + csrf + """KEY_FIELD<input name="card"><button>Pay</button></form>""",
        "receipt.html": "Receipt {{ order.number }}",
    }
`

const flaskShop = `
import jinja2
from flask import Flask, abort, redirect, render_template, request, session

app = Flask(__name__)
app.secret_key, tokens = "test", set()
app.jinja_loader = jinja2.DictLoader(templates('<input type="hidden" name="csrf_token" value="{{ csrf_token() }}">'))

@app.template_global()
def csrf_token():
    tokens.add(token := secrets.token_hex())
    return token

@app.before_request
def check_csrf():
    if request.method == "OPTIONS" and request.path == "/checkout":
        print("got a preflight", flush=True)
    if request.method == "POST" and request.form["csrf_token"] not in tokens:
        abort(400, "CSRF")

@app.after_request
def open_account(response):
    if request.method == "POST":
        response.set_cookie("account", "new")
    return response

VIEWS

@app.get("/add")
def add():
    session["cart"] = session.get("cart") or new_cart()
    return redirect("/checkout")

@app.get("/cart")
def show_cart():
    return "The cart is full" if "cart" in session else "The cart is empty"

@app.get("/checkout")
def form():
    return render_template("checkout.html", cart=session["cart"]) if "cart" in session else redirect("/cart")

app.run("127.0.0.1", int(port))
`

const djangoShop = `
from django.conf import settings
from django.core.management import execute_from_command_line
from django.http import HttpResponse, HttpResponseRedirect
from django.shortcuts import render
from django.template.response import TemplateResponse
from django.urls import path
from django.views.decorators.http import require_http_methods

settings.configure(
    SECRET_KEY="test", ALLOWED_HOSTS=["*"], ROOT_URLCONF="__main__", SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    MIDDLEWARE=["__main__.watch", "django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware"],
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates",
                "OPTIONS": {"loaders": [("django.template.loaders.locmem.Loader", templates("{% csrf_token %}"))]}}],
)

def watch(get_response):
    def middleware(request):
        if request.method == "OPTIONS" and request.path == "/checkout":
            print("got a preflight", flush=True)
        response = get_response(request)
        if request.method == "POST":
            response.set_cookie("account", "new")
        return response
    return middleware

VIEWS

def add(request):
    request.session["cart"] = request.session.get("cart") or new_cart()
    return HttpResponseRedirect("/checkout")

def show_cart(request):
    return HttpResponse("The cart is full" if "cart" in request.session else "The cart is empty")

urlpatterns = [path("add", add), path("cart", show_cart), path("checkout", checkout), path("orders/<order_id>", receipt)]
execute_from_command_line(["shop", "runserver", "--noreload", "127.0.0.1:" + port])
`
