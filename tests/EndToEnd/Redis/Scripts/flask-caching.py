"""Caches the views and functions of a Flask application in database 1. Arguments: host, port."""
import itertools
import sys

from flask import Flask
from flask_caching import Cache

# With a prefix, clear() sends KEYS and DEL. Without one, it sends FLUSHDB.
for prefix in ["flask:", ""]:
    app = Flask(__name__)
    url = f"redis://{sys.argv[1]}:{sys.argv[2]}/1"
    cache = Cache(app, config={"CACHE_TYPE": "RedisCache", "CACHE_REDIS_URL": url, "CACHE_KEY_PREFIX": prefix})
    calls = itertools.count(1)

    @app.route("/")
    @cache.cached(timeout=600)
    def page():
        return f"call {next(calls)}"

    @cache.memoize(timeout=600)
    def square(number):
        return number * number, next(calls)

    browser = app.test_client()
    print("view:", browser.get("/").text, browser.get("/").text)
    print("function:", square(3), square(4), square(3))
    cache.delete_memoized(square)
    print("forgotten:", square(3))
    print("many:", cache.set_many({"a": [1, 2], "b": 5}), cache.add("a", 0), cache.cache.inc("c"), cache.get_many("a", "b", "c", "d"))
    print("cleared:", cache.clear(), cache.has("a"), browser.get("/").text)
