using System.Globalization;
using System.Text;

namespace Diststore.Client;

/// <summary>Writes through the masters.</summary>
internal sealed class EntryWrites(CallRunner runner, Session? session)
{
    public Task<WriteResult> PutAsync(
        string key,
        Func<HttpContent> content,
        bool hasSingleUseBody,
        bool isLongRunning,
        PutOptions? options,
        CancellationToken cancellationToken
    )
    {
        Expiry expiry = options?.Expiry ?? Expiry.Never;
        string query =
            expiry.Seconds is { } seconds ? $"?ttl={seconds}"
            : expiry.Timestamp is { } time ? $"?expiresAt={Keys.Escape(time)}"
            : "";
        string target = EntryReads.KeyPath + Keys.ToSegment(key) + query;
        Call call = CreateCall("put", HttpMethod.Put, target, options, content, hasSingleUseBody, isLongRunning)
            .WithCondition(options?.Condition);
        return RunAsync(
            call,
            static response =>
                response.Status switch
                {
                    201 => WriteStatus.Created,
                    204 => WriteStatus.Replaced,
                    _ => null,
                },
            cancellationToken
        );
    }

    public Task<WriteResult> DeleteAsync(string key, WriteOptions? options, CancellationToken cancellationToken)
    {
        Call call = CreateCall("delete", HttpMethod.Delete, EntryReads.KeyPath + Keys.ToSegment(key), options)
            .WithCondition(options?.Condition);
        return RunAsync(
            call,
            static response => response.Status == 204 ? WriteStatus.Deleted : null,
            cancellationToken
        );
    }

    public Task<WriteResult> TouchAsync(
        string key,
        Expiry expiry,
        WriteOptions? options,
        CancellationToken cancellationToken
    )
    {
        string query = expiry.Timestamp is { } time
            ? $"?expiresAt={Keys.Escape(time)}"
            : $"?ttl={expiry.Seconds ?? "none"}";
        Call call = CreateCall("touch", HttpMethod.Patch, EntryReads.KeyPath + Keys.ToSegment(key) + query, options)
            .WithCondition(options?.Condition);
        return RunAsync(
            call,
            static response => response.Status == 204 ? WriteStatus.Touched : null,
            cancellationToken
        );
    }

    public Task<IncrementResult> IncrementAsync(
        string key,
        long by,
        IncrementOptions? options,
        CancellationToken cancellationToken
    )
    {
        string timeToLive = options?.ExpiryIfCreated is { } given ? $"&ttl={Expiry.After(given).Seconds}" : "";
        string target = string.Create(
            CultureInfo.InvariantCulture,
            $"{EntryReads.KeyPath}{Keys.ToSegment(key)}?add={by}{timeToLive}"
        );
        Call call = CreateCall("add", HttpMethod.Post, target, options).WithCondition(options?.Condition);
        return runner.RunAsync<IncrementResult>(
            call,
            async (response, problem, token) =>
            {
                switch (response.Status)
                {
                    case 200:
                        string text = Encoding.ASCII.GetString(await response.ReadAsync(token).ConfigureAwait(false));
                        session?.RecordWrite(response.Sequence);
                        return new(
                            new IncrementResult
                            {
                                Status = IncrementStatus.Incremented,
                                Number = long.Parse(
                                    text.AsSpan().TrimEnd('\n'),
                                    NumberStyles.AllowLeadingSign,
                                    CultureInfo.InvariantCulture
                                ),
                                Version = response.Version,
                                Sequence = response.Sequence,
                                IsReplayed = response.IsReplayed,
                                Node = response.Node,
                            }
                        );
                    case 412 when problem?.Code == DiststoreProblem.ConditionFailed:
                        return new(
                            new IncrementResult { Status = IncrementStatus.ConditionFailed, Node = response.Node }
                        );
                    case 409 when problem?.Code == DiststoreProblem.Conflict:
                        return new(new IncrementResult { Status = IncrementStatus.NotANumber, Node = response.Node });
                    default:
                        return ParsedResponse<IncrementResult>.None;
                }
            },
            cancellationToken
        );
    }

    public Task<TransactionResult> TransactAsync(
        DiststoreTransaction transaction,
        TransactionOptions? options,
        CancellationToken cancellationToken
    )
    {
        byte[] body = transaction.ToJson();
        Call call = CreateCall("transaction", HttpMethod.Post, "/v1/transaction", options, () => ApiJson.Content(body));
        return runner.RunAsync<TransactionResult>(
            call,
            async (response, problem, token) =>
            {
                switch (response.Status)
                {
                    case 200:
                        TransactionResponse done = await response
                            .ReadJsonAsync(ApiJson.Default.TransactionResponse, token)
                            .ConfigureAwait(false);
                        session?.RecordWrite(response.Sequence);
                        return new(
                            new TransactionResult
                            {
                                Status = TransactionStatus.Committed,
                                Results = [.. ApiJson.WithoutNull(done.Results).Select(ToResult)],
                                Sequence = response.Sequence,
                                IsReplayed = response.IsReplayed,
                                Node = response.Node,
                            }
                        );
                    case 412 when problem?.Code == DiststoreProblem.ConditionFailed:
                        return new(
                            new TransactionResult
                            {
                                Status = TransactionStatus.ConditionFailed,
                                FailedConditions = problem.Failed,
                                Node = response.Node,
                            }
                        );
                    case 409 when problem?.Code == DiststoreProblem.Conflict:
                        return new(
                            new TransactionResult
                            {
                                Status = TransactionStatus.Conflict,
                                Detail = problem.Detail,
                                Node = response.Node,
                            }
                        );
                    default:
                        return ParsedResponse<TransactionResult>.None;
                }
            },
            cancellationToken
        );
    }

    /// <summary>Deletes all keys with a prefix, or all keys. Servers take no idempotency key.</summary>
    public async Task<long> DeletePrefixAsync(string? prefix, CancellationToken cancellationToken)
    {
        string target = prefix is null ? "/v1/kv?all=yes" : $"/v1/kv?prefix={Keys.Escape(prefix)}";
        var call = new Call("delete_prefix", HttpMethod.Delete, target, RetryCondition.IfNothingDone);
        for (long deleted = 0; ; )
        {
            (long count, bool more) = await runner
                .RunAsync<(long, bool)>(
                    call,
                    async (response, _, token) =>
                    {
                        if (response.Status != 200)
                        {
                            return ParsedResponse<(long, bool)>.None;
                        }

                        DeleteResponse page = await response
                            .ReadJsonAsync(ApiJson.Default.DeleteResponse, token)
                            .ConfigureAwait(false);
                        session?.RecordWrite(response.Sequence);
                        return new((page.Deleted, page.More));
                    },
                    cancellationToken
                )
                .ConfigureAwait(false);
            deleted += count;
            if (!more)
            {
                return deleted;
            }
        }
    }

    private static Call CreateCall(
        string operation,
        HttpMethod method,
        string target,
        WriteCallOptions? options,
        Func<HttpContent>? content = null,
        bool hasSingleUseBody = false,
        bool isLongRunning = false
    )
    {
        string? key = IdempotencyKeys.Of(options);
        return new Call(operation, method, target, key is null ? RetryCondition.IfNothingDone : RetryCondition.WithKey)
        {
            Content = content,
            HasSingleUseBody = hasSingleUseBody,
            IsLongRunning = isLongRunning,
            IdempotencyKey = key,

            // The client does not retry a single-use body. The key is then only for the caller.
            HasShortLivedKey = key is not null && options?.IdempotencyKey is null && !hasSingleUseBody,
            Timeout = options?.Timeout,
        };
    }

    private static OperationResult ToResult(ResultBody result) =>
        new(result.Key, EntryVersion.OfText(result.Version), result.Number);

    private Task<WriteResult> RunAsync(
        Call call,
        Func<ServerResponse, WriteStatus?> parse,
        CancellationToken cancellationToken
    ) =>
        runner.RunAsync<WriteResult>(
            call,
            (response, problem, _) =>
            {
                // A proxy may have responded. Only a node knows the outcome.
                WriteStatus? status = response.Node is null
                    ? null
                    : parse(response)
                        ?? problem?.Code switch
                        {
                            DiststoreProblem.ConditionFailed => WriteStatus.ConditionFailed,
                            DiststoreProblem.NoSuchKey => WriteStatus.NotFound,
                            _ => null,
                        };
                session?.RecordWrite(status is null ? null : response.Sequence);
                return new(
                    status is null
                        ? ParsedResponse<WriteResult>.None
                        : new ParsedResponse<WriteResult>(
                            new WriteResult
                            {
                                Status = status.Value,
                                Version = status == WriteStatus.Deleted ? null : response.Version,
                                Sequence = response.Sequence,
                                IsReplayed = response.IsReplayed,
                                Node = response.Node,
                            }
                        )
                );
            },
            cancellationToken
        );
}
