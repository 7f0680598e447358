// StackExchange.Redis, with the settings of the manual.
using System;
using System.Linq;
using System.Threading.Tasks;
using StackExchange.Redis;

string Variable(string name) => Environment.GetEnvironmentVariable(name)!;

var sentinels = string.Join(",", Variable("HOSTS").Split(' ').Select(host => $"{host}:26379"));
var settings = "serviceName=mymaster,connectTimeout=1000,syncTimeout=1000,tiebreaker=,configChannel=";
var connection = ConnectionMultiplexer.Connect($"{sentinels},{settings},password={Variable("PASSWORD")}");
for (; ; await Task.Delay(100))
{
    var now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
    try
    {
        await connection.GetDatabase().StringSetAsync(Variable("NAME"), now);
        Console.WriteLine($"done {now}");
    }
    catch (Exception error)
    {
        Console.WriteLine($"failed {error.Message}");
    }
}
