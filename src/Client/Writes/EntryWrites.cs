using System.Globalization;
using System.Text;

namespace Diststore.Client;

/// <summary>Sends writes. Any node accepts them, and the masters apply them.</summary>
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
        string target = EntryReads.KeyPath + Keys.ToSegment(key) + ExpiryQuery(expiry);
        Call call = CreateCall("put", HttpMethod.Put, target, options, content, hasSingleUseBody, isLongRunning)
            .WithCondition(options?.Condition);
        return RunWriteAsync(call, WriteStatus.Replaced, cancellationToken);
    }

    public Task<WriteResult> DeleteAsync(string key, WriteOptions? options, CancellationToken cancellationToken)
    {
        Call call = CreateCall("delete", HttpMethod.Delete, EntryReads.KeyPath + Keys.ToSegment(key), options)
            .WithCondition(options?.Condition);
        return RunWriteAsync(call, WriteStatus.Deleted, cancellationToken);
    }

    public Task<WriteResult> TouchAsync(
        string key,
        Expiry expiry,
        WriteOptions? options,
        CancellationToken cancellationToken
    )
    {
        // A touch must state the new expiry, so Expiry.Never is sent as "ttl=none". A put omits the parameter instead.
        string query = expiry == Expiry.Never ? "?ttl=none" : ExpiryQuery(expiry);
        Call call = CreateCall("touch", HttpMethod.Patch, EntryReads.KeyPath + Keys.ToSegment(key) + query, options)
            .WithCondition(options?.Condition);
        return RunWriteAsync(call, WriteStatus.Touched, cancellationToken);
    }

    public Task<IncrementResult> IncrementAsync(
        string key,
        long by,
        IncrementOptions? options,
        CancellationToken cancellationToken
    )
    {
        string ttlQuery = options?.ExpiryIfCreated is { } given ? $"&ttl={Expiry.After(given).TimeToLiveText}" : "";
        string target = string.Create(
            CultureInfo.InvariantCulture,
            $"{EntryReads.KeyPath}{Keys.ToSegment(key)}?add={by}{ttlQuery}"
        );
        Call call = CreateCall("add", HttpMethod.Post, target, options).WithCondition(options?.Condition);
        return runner.RunAsync(call, ParseIncrementAsync, cancellationToken);
    }

    public Task<TransactionResult> TransactAsync(
        DiststoreTransaction transaction,
        TransactionOptions? options,
        CancellationToken cancellationToken
    )
    {
        byte[] body = transaction.ToJson();
        Call call = CreateCall("transaction", HttpMethod.Post, "/v1/transaction", options, () => ApiJson.Content(body));
        return runner.RunAsync(call, ParseTransactionAsync, cancellationToken);
    }

    /// <summary>
    /// Deletes all keys with a prefix, or all keys if the prefix is null, and returns the number of deleted keys. The
    /// server deletes one batch per request. This route accepts no idempotency key, so a request with an unknown
    /// outcome is not retried.
    /// </summary>
    public async Task<long> DeletePrefixAsync(string? prefix, CancellationToken cancellationToken)
    {
        string target = prefix is null ? "/v1/kv?all=yes" : $"/v1/kv?prefix={Keys.Escape(prefix)}";
        var call = new Call("delete_prefix", HttpMethod.Delete, target, RetryCondition.IfNothingDone);
        long deleted = 0;
        DeleteResponse batch;
        do
        {
            batch = await runner
                .RunJsonAsync(call, ApiJson.Default.DeleteResponse, ParseDeletePrefix, cancellationToken)
                .ConfigureAwait(false);
            deleted += batch.Deleted;
        } while (batch.More);

        return deleted;
    }

    private async ValueTask<ParsedResponse<IncrementResult>?> ParseIncrementAsync(
        ServerResponse response,
        Problem? problem,
        CancellationToken attemptCancellation
    )
    {
        switch (response.Status)
        {
            case 200:
                byte[] body = await response.ReadAsync(attemptCancellation).ConfigureAwait(false);
                session?.RecordWrite(response.Sequence);
                string number = Encoding.ASCII.GetString(body).TrimEnd('\n');
                var result = new IncrementResult
                {
                    Status = IncrementStatus.Incremented,
                    Number = long.Parse(number, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture),
                    Version = response.Version,
                    Sequence = response.Sequence,
                    IsReplayed = response.IsReplayed,
                    Node = response.Node,
                };
                return new(result);
            case 412 when problem?.Code == DiststoreProblem.ConditionFailed:
                return new(new IncrementResult { Status = IncrementStatus.ConditionFailed, Node = response.Node });
            case 409 when problem?.Code == DiststoreProblem.Conflict:
                return new(new IncrementResult { Status = IncrementStatus.NotANumber, Node = response.Node });
            default:
                return null;
        }
    }

    private async ValueTask<ParsedResponse<TransactionResult>?> ParseTransactionAsync(
        ServerResponse response,
        Problem? problem,
        CancellationToken attemptCancellation
    )
    {
        switch (response.Status)
        {
            case 200:
                TransactionResponse body = await response
                    .ReadJsonAsync(ApiJson.Default.TransactionResponse, attemptCancellation)
                    .ConfigureAwait(false);
                session?.RecordWrite(response.Sequence);
                ApiJson.CheckNoNulls(body.Results);
                var committed = new TransactionResult
                {
                    Status = TransactionStatus.Committed,
                    Results = [.. body.Results.Select(ToResult)],
                    Sequence = response.Sequence,
                    IsReplayed = response.IsReplayed,
                    Node = response.Node,
                };
                return new(committed);
            case 412 when problem?.Code == DiststoreProblem.ConditionFailed:
                var conditionFailed = new TransactionResult
                {
                    Status = TransactionStatus.ConditionFailed,
                    FailedConditions = problem.Failed,
                    Node = response.Node,
                };
                return new(conditionFailed);
            case 409 when problem?.Code == DiststoreProblem.Conflict:
                var conflict = new TransactionResult
                {
                    Status = TransactionStatus.Conflict,
                    Detail = problem.Detail,
                    Node = response.Node,
                };
                return new(conflict);
            default:
                return null;
        }
    }

    private DeleteResponse ParseDeletePrefix(DeleteResponse batch, ServerResponse response)
    {
        session?.RecordWrite(response.Sequence);
        return batch;
    }

    private static string ExpiryQuery(Expiry expiry)
    {
        if (expiry.TimeToLiveText is { } seconds)
        {
            return $"?ttl={seconds}";
        }

        return expiry.ExpiresAtText is { } time ? $"?expiresAt={Keys.Escape(time)}" : "";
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
        string? idempotencyKey = IdempotencyKeys.Of(options);
        bool isGeneratedByClient = idempotencyKey is not null && options?.IdempotencyKey is null;
        RetryCondition retryCondition = idempotencyKey is null
            ? RetryCondition.IfNothingDone
            : RetryCondition.WithIdempotencyKey;
        return new Call(operation, method, target, retryCondition)
        {
            Content = content,
            HasSingleUseBody = hasSingleUseBody,
            IsLongRunning = isLongRunning,
            IdempotencyKey = idempotencyKey,

            // Normally only this call uses a generated idempotency key, so the cluster need not keep it for long. But
            // the client cannot retry a call with a single-use body. The caller then gets the idempotency key in the
            // DiststoreOutcomeUnknownException, and may repeat the call much later.
            HasShortLivedIdempotencyKey = isGeneratedByClient && !hasSingleUseBody,
            Timeout = options?.Timeout,
        };
    }

    private static OperationResult ToResult(ResultBody result) =>
        new(result.Key, EntryVersion.ParseOrNull(result.Version), result.Number);

    /// <summary>Runs a put, delete or touch. <paramref name="success"/> is the meaning of the status 204.</summary>
    private Task<WriteResult> RunWriteAsync(Call call, WriteStatus success, CancellationToken cancellationToken)
    {
        return runner.RunAsync(call, Parse, cancellationToken);

        ParsedResponse<WriteResult>? Parse(ServerResponse response, Problem? problem)
        {
            // A response without a node's name comes from a proxy. A proxy's HTTP status does not tell the outcome of
            // the write.
            if (!response.IsFromNode)
            {
                return null;
            }

            WriteStatus? status = response.Status switch
            {
                201 when success == WriteStatus.Replaced => WriteStatus.Created,
                204 => success,
                _ when problem?.Code == DiststoreProblem.ConditionFailed => WriteStatus.ConditionFailed,
                _ when problem?.Code == DiststoreProblem.NoSuchKey => WriteStatus.NotFound,
                _ => null,
            };
            if (status is null)
            {
                return null;
            }

            session?.RecordWrite(response.Sequence);
            var result = new WriteResult
            {
                Status = status.Value,
                Version = status == WriteStatus.Deleted ? null : response.Version,
                Sequence = response.Sequence,
                IsReplayed = response.IsReplayed,
                Node = response.Node,
            };
            return new(result);
        }
    }
}
