// The record of one service in a browser. IndexedDB keeps keys that no script can read.

const TABLE = "services";

export interface Store<Value> {
  /** Changes the value in a transaction that excludes other tabs. Resolves to the new value. */
  update(change: (stored: Value) => Value): Promise<Value>;
}

export function inMemory<Value>(value: Value): Store<Value> {
  return { update: (change) => Promise.resolve((value = change(value))) };
}

export function inIndexedDb<Value>(name: string, initial: Value): Store<Value> {
  return {
    async update(change) {
      const opening = indexedDB.open("smrcloud");
      opening.onupgradeneeded = () => opening.result.createObjectStore(TABLE);
      const database = await resultOf(opening);
      const transaction = database.transaction(TABLE, "readwrite");
      // It closes after the transaction.
      database.close();
      const table = transaction.objectStore(TABLE);
      const value = change(((await resultOf(table.get(name))) as Value | undefined) ?? initial);
      table.put(value, name);
      return new Promise((resolve, reject) => {
        transaction.oncomplete = () => resolve(value);
        transaction.onabort = () => reject(failure(transaction.error));
      });
    },
  };
}

function resultOf<Result>(request: IDBRequest<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(failure(request.error));
  });
}

function failure(cause: unknown): Error {
  return new Error("the browser does not let this page store its keys in IndexedDB", { cause });
}
