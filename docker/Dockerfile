# Builds one image with diststored, diststore-gateway and diststore. In the repository's root:
#
#   docker build -f docker/Dockerfile --build-arg COMMIT="$(git rev-parse HEAD)" -t diststore:VERSION .
#
# COMMIT is optional, and becomes a part of the programs' version. The other arguments replace the base images, for
# example with those of a mirror.
ARG SDK_IMAGE=mcr.microsoft.com/dotnet/sdk:11.0
ARG RUNTIME_IMAGE=mcr.microsoft.com/dotnet/aspnet:11.0

# Keeps only the project files, so that the restore stays in Docker's cache when other sources change.
FROM ${SDK_IMAGE} AS projects
COPY src/ /projects/
RUN find /projects -type f ! -name '*.csproj' ! -name 'Directory.*' -delete && find /projects -type d -empty -delete

FROM ${SDK_IMAGE} AS build
ENV DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
WORKDIR /build
COPY global.json Directory.Build.props Directory.Packages.props .editorconfig ./
COPY --from=projects /projects/ src/
# With _IsPublishing, Directory.Build.props turns ReadyToRun on, whose compiler is a package too.
RUN for project in Cli Gateway Silo; do dotnet restore src/$project -p:_IsPublishing=true || exit; done
COPY src/ src/
ARG COMMIT
# The programs share one folder. The silo is the last, because it has the newest version of shared assemblies.
RUN for project in Cli Gateway Silo; do dotnet publish src/$project -c Release -o /programs --no-restore -p:SourceRevisionId="$COMMIT" || exit; done \
 && mv /programs/Diststore.Silo /programs/diststored \
 && mv /programs/Diststore.Gateway /programs/diststore-gateway \
 && rm -f /programs/*.xml /programs/web.config
COPY packaging/notices.sh packaging/libraries.sh packaging/
COPY packaging/licenses/ packaging/licenses/
RUN packaging/notices.sh /programs >THIRD-PARTY-NOTICES

FROM ${RUNTIME_IMAGE}
# A new volume inherits the owner of the folder where it is mounted.
RUN install -d -o 1654 -g 1654 /data /secrets /cluster-key /monitoring-secrets
COPY --from=build /programs/ /usr/lib/diststore/
RUN ln -s /usr/lib/diststore/diststored /usr/lib/diststore/diststore-gateway /usr/lib/diststore/diststore /usr/local/bin/
COPY --from=build /build/THIRD-PARTY-NOTICES /usr/share/doc/diststore/
COPY LICENSE /usr/share/doc/diststore/
COPY docker/healthy.sh /usr/local/bin/healthy
COPY docker/make-secrets.sh /usr/local/bin/make-secrets
USER 1654
# RocksDB allocates from many threads. More arenas would only retain more free memory.
ENV MALLOC_ARENA_MAX=2
# A node keeps its data in ./data/NAME. A variable for Data:Path would stop the gateway, which has no such setting.
WORKDIR /
HEALTHCHECK --interval=5s --timeout=3s --start-period=60s CMD ["healthy", "8181", "8444"]
CMD ["diststored"]
