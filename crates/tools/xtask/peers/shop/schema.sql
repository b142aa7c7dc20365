create table balances (id int primary key, cents bigint);
create table stock (id int primary key, price int, stock int);
create table orders (id bigserial primary key, customer int, items int[], total int);

insert into balances select generate_series(0, 9999), 0;
insert into stock select id, id % 50 + 1, 1e9 from generate_series(0, 9999) id;
analyze;
