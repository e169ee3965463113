using static System.Math;

namespace Diststore.Redis.Commands.Geo;

/// <summary>
/// A place on earth, in degrees. Its score in a sorted set is Redis' geohash, which interleaves the 26 bits of a column
/// and a row. So a cell of any coarser grid is one range of scores.
/// </summary>
internal readonly record struct GeoPoint(double Longitude, double Latitude)
{
    public const double MaxLongitude = 180;
    public const double MaxLatitude = 85.05112878; // the edge of the Web Mercator projection

    private const int AxisBits = 26;
    private const double EarthRadiusMeters = 6372797.560856;
    private const double Radians = PI / 180;

    /// <summary>Returns the centre of a score's cell.</summary>
    public static GeoPoint Of(double score) =>
        new(Decode((long)score >> 1, MaxLongitude), Decode((long)score, MaxLatitude));

    /// <summary>Returns the geohash. That of the standard has latitudes up to 90.</summary>
    public long Hash(double maxLatitude = MaxLatitude) =>
        Interleave(IndexOf(Longitude, MaxLongitude), IndexOf(Latitude, maxLatitude));

    /// <summary>Returns the distance by the haversine formula.</summary>
    public double MetersTo(GeoPoint other)
    {
        double from = Latitude * Radians;
        double to = other.Latitude * Radians;
        double east = Sin(((other.Longitude * Radians) - (Longitude * Radians)) / 2);
        double north = Sin((to - from) / 2);
        double haversine = (north * north) + (Cos(from) * Cos(to) * east * east);
        return 2 * EarthRadiusMeters * Asin(Sqrt(haversine));
    }

    /// <summary>
    /// Returns the scores of at most 16 cells that cover a box around this point. The point's own cell is the first.
    /// </summary>
    /// <param name="eastMeters">Half of the box's width.</param>
    /// <param name="northMeters">Half of its height.</param>
    public IEnumerable<(long First, long End)> CellsAround(double eastMeters, double northMeters)
    {
        // The box spans the most longitudes at the edge that is nearer to a pole.
        double north = northMeters / EarthRadiusMeters / Radians;
        double edge = Min(Abs(Latitude) + north, MaxLatitude);
        double sine = Sin(Min(eastMeters / EarthRadiusMeters, PI) / 2) / Cos(edge * Radians);
        double east = 2 * Asin(Min(sine, 1)) / Radians;

        // A cell is at least half as wide and half as high as the box.
        double cellsPerAxis = 2 / Max(east / MaxLongitude, north / MaxLatitude);
        int shift = AxisBits - Clamp(ILogB(cellsPerAxis), 0, AxisBits);
        int columnCount = 1 << (AxisBits - shift);

        // Columns wrap around. The longitude 180 has a further column of its own.
        IEnumerable<int> columns = Between(Longitude - east, Longitude + east, MaxLongitude)
            .Select(column => column & (columnCount - 1))
            .Append(columnCount)
            .Distinct();
        IEnumerable<int> rows = Between(Max(Latitude - north, -MaxLatitude), Min(Latitude + north, edge), MaxLatitude);
        long own = Hash() >> (2 * shift);
        return columns
            .SelectMany(_ => rows, Interleave)
            .OrderBy(cell => cell == own ? -1 : cell)
            .Select(cell => (cell << (2 * shift), (cell + 1) << (2 * shift)));

        IEnumerable<int> Between(double from, double to, double max) =>
            Enumerable.Sequence(IndexOf(from, max) >> shift, IndexOf(to, max) >> shift, step: 1);
    }

    private static int IndexOf(double degrees, double max) => (int)Floor((degrees + max) / (2 * max) * (1 << AxisBits));

    private static long Interleave(int column, int row)
    {
        long hash = 0;
        for (int bit = AxisBits; bit >= 0; bit--)
        {
            hash = (4 * hash) + (2 * ((column >> bit) & 1)) + ((row >> bit) & 1);
        }

        return hash;
    }

    // Reads every second bit.
    private static double Decode(long hash, double max)
    {
        long index = 0;
        for (int bit = 62; bit >= 0; bit -= 2)
        {
            index = (2 * index) + ((hash >> bit) & 1);
        }

        double size = 2 * max / (1 << AxisBits);
        return Min(((index * size) - max + (((index + 1) * size) - max)) / 2, max);
    }
}
