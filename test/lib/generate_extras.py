"""The profile `extras` of the differential test: GEO commands, SORT and HyperLogLogs."""

# Points and searches cluster around these places, which include the date line, the map's top and bottom edges, and a corner shared by
# geohash cells of all sizes.
PLACES = [(180, 10), (-180, -40), (20, 85), (-100, -84), (0, 0), (13.4, 52.5), (100, 70)]
LATITUDE_MAX = 85.05


class ExtraCommands:
    def __init__(self, rng):
        self.random = rng

    def next(self):
        maker = self.random.choice([self.geoadd, self.geo_read, self.search, self.search, self.search, self.fill, self.sort, self.count])
        return [str(word).encode() for word in maker()]

    def pick(self, *choices):
        return self.random.choice(choices).split()

    def name(self, prefix, count):
        return "%s%d" % (prefix, self.random.randrange(count))

    def point(self):
        """Returns a random point. Points must not coincide, since Redis returns ties in no defined order."""
        spread = 10 ** self.random.uniform(-3, 2.3)
        longitude, latitude = (at + self.random.uniform(-spread, spread) for at in self.random.choice(PLACES))
        if abs(latitude) > LATITUDE_MAX:
            latitude = self.random.uniform(-LATITUDE_MAX, LATITUDE_MAX)
        return [(longitude + 180) % 360 - 180, latitude]

    def geoadd(self):
        points = [word for _ in range(self.random.randint(1, 10)) for word in self.point() + [self.name("p", 300)]]
        return ["GEOADD", "geo", *self.pick("", "", "NX", "XX CH", "CH"), *points]

    def geo_read(self):
        if self.random.random() < 0.2:
            return "ZRANGE found 0 -1 WITHSCORES".split()
        return [*self.pick("GEOPOS", "GEOHASH", "GEODIST"), "geo", self.name("p", 300), self.name("p", 300)]

    def search(self):
        first, second = (10 ** self.random.uniform(-1, 4.6) for _ in range(2))
        centre = self.random.choice([["FROMLONLAT", *self.point()], ["FROMMEMBER", self.name("p", 300)]])
        shape = self.random.choice([["BYRADIUS", first], ["BYBOX", first, second]]) + self.pick("km", "km", "mi", "m")
        options = self.pick("", "", "ASC", "DESC") + self.pick("", "", "COUNT 5", "COUNT 5 ANY")
        if self.random.random() < 0.1:
            return ["GEOSEARCHSTORE", "found", "geo", *centre, *shape, *options, *self.pick("", "STOREDIST")]
        return ["GEOSEARCH", "geo", *centre, *shape, *options, *self.pick("", "WITHDIST", "WITHCOORD WITHHASH")]

    def fill(self):
        n, weight = self.random.randrange(40), self.random.randrange(-9, 9)
        return self.pick("RPUSH list %d" % n, "SADD set %d" % n, "ZADD zset %d %d" % (weight, n), "SET w%d %d" % (n, weight),
                         "HSET h%d f %d" % (n, weight), "LRANGE sorted 0 -1")

    def sort(self):
        limit = ["LIMIT", self.random.randrange(-1, 9), self.random.randrange(-1, 9)] * self.random.randrange(2)
        return ["SORT", *self.pick("list", "set", "zset"), *self.pick("", "ALPHA", "BY w*", "BY h*->f"), *self.pick("", "DESC"), *limit,
                *self.pick("", "GET w*", "GET # GET h*->f"), *self.pick("", "", "STORE sorted")]

    def count(self):
        keys = [self.name("hll", 4) for _ in range(self.random.randint(1, 2))]
        elements = [self.name("e" * self.random.randrange(20), 10000) for _ in range(int(10 ** self.random.uniform(0, 2.8)))]
        return self.random.choice([["PFADD", keys[0], *elements]] * 4 + [["PFCOUNT", *keys]] * 4 + [["PFMERGE", *keys]])
